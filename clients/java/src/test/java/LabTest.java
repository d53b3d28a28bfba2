// Tests Redis through a longhaul lab. Copy the class `Lab` into your own tests.
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.Socket;
import java.net.SocketTimeoutException;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.junit.jupiter.api.Test;

class LabTest {
  @Test
  void aHangingServerAnswersOnceItIsHealed() throws Exception {
    try (Lab lab = new Lab("lab.yaml");
        Socket socket = new Socket("127.0.0.1", lab.port("app", "db", 6379))) {
      socket.setSoTimeout(30_000);
      long begin = System.nanoTime();
      socket.getOutputStream().write("PING\r\n".getBytes());
      assertEquals("+PONG\r\n", read(socket));
      assertTrue(System.nanoTime() - begin >= 80_000_000);

      lab.call("partition", "app", "db", "--hang");
      socket.setSoTimeout(1_000);
      socket.getOutputStream().write("PING\r\n".getBytes());
      assertThrows(SocketTimeoutException.class, () -> read(socket));

      lab.call("heal");
      socket.setSoTimeout(30_000);
      assertEquals("+PONG\r\n", read(socket));
    }
  }

  private static String read(Socket socket) throws IOException {
    return new String(socket.getInputStream().readNBytes(7));
  }
}

/** A lab that ends when it is closed, and then fails the test if delays were missing. */
class Lab implements AutoCloseable {
  private final Process holder;
  private final String name;
  private final List<Process> forwarders = new ArrayList<>();

  Lab(String file) throws IOException {
    holder = start(null, "lab", "up", file, "--json", "--until-eof");
    name = find("\"lab\":\"([^\"]+)\"", holder);
  }

  /** Runs any longhaul command on the lab, and returns its output. */
  String call(String... args) throws IOException, InterruptedException {
    Process process = start(name, args);
    String output = new String(process.getInputStream().readAllBytes());
    assertEquals(0, process.waitFor(), "longhaul " + String.join(" ", args) + "\n" + output);
    return output;
  }

  /** Returns a local port that leads to a port of `node`, by the path from `source`. */
  int port(String source, String node, int port) throws IOException {
    String target = "0:" + node + ":" + port;
    Process forwarder = start(name, "lab", "forward", "--client", source, target, "--json");
    forwarders.add(forwarder);
    return Integer.parseInt(find("\"port\":(\\d+)", forwarder));
  }

  @Override
  public void close() throws IOException {
    forwarders.forEach(Process::destroy);
    holder.getOutputStream().close();
    find("\"findings\":(\\[\\])", holder);
  }

  private static Process start(String lab, String... args) throws IOException {
    ProcessBuilder builder = new ProcessBuilder("longhaul");
    builder.command().addAll(List.of(args));
    if (lab != null) {
      builder.environment().put("LONGHAUL_LAB", lab);
    }
    return builder.redirectError(ProcessBuilder.Redirect.INHERIT).start();
  }

  /** Reads a line of JSON that must match `pattern`, and returns the pattern's group. */
  private static String find(String pattern, Process process) throws IOException {
    String line = process.inputReader().readLine();
    assertNotNull(line, "longhaul has exited");
    Matcher matcher = Pattern.compile(pattern).matcher(line);
    assertTrue(matcher.find(), line);
    return matcher.group(1);
  }
}
