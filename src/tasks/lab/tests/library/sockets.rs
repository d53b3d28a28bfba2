//! Tests of standard library and tokio sockets in nodes.

use std::io::{ErrorKind, Read, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::thread;
use std::time::Instant;

use longhaul_harness::skip_without_namespaces;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::{TIMEOUT, ms, two_nodes};

#[test]
fn tcp_is_delayed_in_both_directions() {
    skip_without_namespaces!();
    let lab = two_nodes(ms(60));
    let listener = lab.node("tokyo").tcp_listener(80).unwrap();
    let start = Instant::now();
    let mut client = lab.node("paris").tcp_connect("tokyo", 80).unwrap();
    assert!(start.elapsed() >= ms(120));

    let (mut server, peer) = listener.accept().unwrap();
    assert_eq!(peer.ip(), lab.node("paris").ipv4());
    let sent: Vec<u8> = (0..=u8::MAX).cycle().take(300_000).collect();
    let mut received = vec![0; sent.len()];
    thread::scope(|scope| {
        scope.spawn(|| client.write_all(&sent).unwrap());
        server.set_read_timeout(Some(TIMEOUT)).unwrap();
        server.read_exact(&mut received).unwrap();
    });
    assert_eq!(received, sent);
}

#[test]
fn hanging_connection_opens_and_gets_its_data_after_heal() {
    skip_without_namespaces!();
    let lab = two_nodes(ms(5));
    let listener = lab.node("tokyo").tcp_listener(80).unwrap();
    for holds_request in [false, true] {
        if holds_request {
            lab.hang_one_way(["paris"], ["tokyo"]).unwrap();
        } else {
            lab.hang(["tokyo"], ["paris"]).unwrap();
        }
        let mut client = lab.node("paris").tcp_connect("tokyo", 80).unwrap();
        let (mut server, _) = listener.accept().unwrap();
        client.write_all(b"?").unwrap();
        server.write_all(b"!").unwrap();

        for (stream, arrives) in [(&client, holds_request), (&server, !holds_request)] {
            let timeout = if arrives { TIMEOUT } else { ms(300) };
            stream.set_read_timeout(Some(timeout)).unwrap();
            let outcome = stream.peek(&mut [0]).map_err(|error| error.kind());
            assert_eq!(outcome, arrives.then_some(1).ok_or(ErrorKind::WouldBlock));
        }

        lab.heal().unwrap();
        for (mut stream, expected) in [(&client, b"!"), (&server, b"?")] {
            let mut received = [0];
            stream.set_read_timeout(Some(TIMEOUT)).unwrap();
            stream.read_exact(&mut received).unwrap();
            assert_eq!(&received, expected);
        }
    }
}

#[test]
fn ipv6_is_delayed_like_ipv4() {
    skip_without_namespaces!();
    let lab = two_nodes(ms(40));
    let address = lab.node("tokyo").ipv6();
    let _listener = lab.node("tokyo").tcp_listener_at((address, 80)).unwrap();
    let start = Instant::now();
    let stream = lab
        .node("paris")
        .tcp_connect(&address.to_string(), 80)
        .unwrap();
    assert!(start.elapsed() >= ms(80));
    assert_eq!(stream.local_addr().unwrap().ip(), lab.node("paris").ipv6());
}

#[test]
fn ports_are_isolated_per_node() {
    skip_without_namespaces!();
    let outside = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let port = outside.local_addr().unwrap().port();
    let labs = [two_nodes(ms(1)), two_nodes(ms(1))];
    let _listener = labs[0].node("tokyo").tcp_listener(port).unwrap();

    let taken = labs[0].node("tokyo").tcp_listener(port).unwrap_err();
    assert_eq!(taken.kind(), ErrorKind::AddrInUse);
    labs[0]
        .node("tokyo")
        .tcp_connect("localhost", port)
        .unwrap();
    for (lab, host) in [(&labs[0], "localhost"), (&labs[1], "tokyo")] {
        let refused = lab.node("paris").tcp_connect(host, port).unwrap_err();
        assert_eq!(refused.kind(), ErrorKind::ConnectionRefused);
    }
}

#[test]
fn concurrent_threads_get_correct_node_sockets() {
    skip_without_namespaces!();
    let lab = two_nodes(ms(1));
    thread::scope(|scope| {
        for node in lab.nodes().chain(lab.nodes()) {
            scope.spawn(move || {
                for _ in 0..50 {
                    node.udp_socket_at((node.ipv4(), 0)).unwrap();
                }
            });
        }
    });
}

#[tokio::test]
async fn tokio_sockets_are_delayed() {
    skip_without_namespaces!();
    let lab = two_nodes(ms(30));
    let listener = lab.node("tokyo").tokio_tcp_listener(80).unwrap();
    let start = Instant::now();
    let mut client = lab
        .node("paris")
        .tokio_tcp_connect("tokyo", 80)
        .await
        .unwrap();
    client.write_u8(7).await.unwrap();
    let (mut server, _) = listener.accept().await.unwrap();
    assert_eq!(server.read_u8().await.unwrap(), 7);
    assert!(start.elapsed() >= ms(90));

    let receiver = lab.node("tokyo").tokio_udp_socket(53).unwrap();
    let sender = lab.node("paris").tokio_udp_socket(0).unwrap();
    let start = Instant::now();
    sender
        .send_to(b"x", (lab.node("tokyo").ipv4(), 53))
        .await
        .unwrap();
    tokio::time::timeout(TIMEOUT, receiver.recv(&mut [0]))
        .await
        .unwrap()
        .unwrap();
    assert!(start.elapsed() >= ms(30));
}
