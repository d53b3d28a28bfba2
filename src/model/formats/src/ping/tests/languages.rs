//! Tests for localized ping output of iputils and Windows.

use super::{log, read};

/// Each case is iputils output in one language, with replies after 10 and 12 ms and one lost probe.
#[test]
fn reads_localized_iputils() {
    for (header, from, sequence, ttl, time, lost, statistics) in [
        (
            "Bytes an Daten.",
            "64 Bytes von 10.77.0.2:",
            "icmp_seq",
            "ttl",
            "Zeit=10,0 ms",
            "noch keine Antwort für icmp_seq=2",
            "3 Pakete übertragen, 2 empfangen, 33% Paketverlust, Zeit 2003ms",
        ),
        (
            "octets de données.",
            "64 octets de 10.77.0.2 :",
            "icmp_seq",
            "ttl",
            "temps=10.0 ms",
            "De 10.77.0.1 : icmp_seq=2 Hôte de destination injoignable",
            "3 paquets transmis, 2 reçus, 33 % paquets perdus, temps 2003 ms",
        ),
        (
            "datových bajtů.",
            "64 bajtů od 10.77.0.2:",
            "pořadí",
            "TTL",
            "čas=10.0 ms",
            "Od 10.77.0.1 pořadí=2 Cílový stroj nedostupný",
            "3 paketů odesláno, 2 přijato, 33% ztráta paketů, čas 2003 ms",
        ),
        (
            "байтів даних.",
            "64 байтів з 10.77.0.2:",
            "icmp_seq",
            "ttl",
            "час=10.0 мс",
            "відповідь для icmp_seq=2 ще не отримано",
            "Надіслано 3 пакетів, отримано 2, втрачено 33% пакетів, час 2003мс",
        ),
        (
            "字节的数据。",
            "64 字节，来自 10.77.0.2:",
            "icmp_seq",
            "ttl",
            "时间=10.0 毫秒",
            "icmp_seq=2 未响应",
            "已发送 3 个包， 已接收 2 个包, 33% 包丢失, 耗时 2003 毫秒",
        ),
        (
            "バイトのデータ",
            "64 バイト応答 送信元 10.77.0.2:",
            "icmp_seq",
            "ttl",
            "時間=10.0ミリ秒",
            "icmp_seq=2 が未応答です",
            "送信パケット数 3, 受信パケット数 2, パケット損失 33%, 時間 2003ミリ秒",
        ),
        (
            "ბაიტი მონაცემები.",
            "64 ბაიტი 10.77.0.2-დან:",
            "icmp_seq ",
            "ttl ",
            "დრო=10.0 მწმ",
            "პასუხის გარეშე. icm_seq=2",
            "გადაცემულია 3 პაკეტი, მიღებულია 2, 33% პაკეტი დაიკარგა, დრო 2003მწმ",
        ),
    ] {
        let reply = |number: u8| format!("{from} {sequence}={number} {ttl}=64 {time}");
        let text = format!(
            "PING b (10.77.0.2) 56(84) {header}\n{}\n{} (?!)\n{lost}\n{}\n\n--- b ---\n{statistics}\nrtt ?/? = 10,000/11,000/12,000/0,000 ms\npipe 2\n",
            reply(1),
            reply(1),
            reply(3).replace("10", "12").replace("12.77", "10.77")
        );
        let (ms, comments) =
            read(&[log("a", None, &text)]).unwrap_or_else(|error| panic!("{error}\n{text}"));
        assert_eq!(
            (ms, &comments[1][..]),
            (vec![0.0, 5.5, 5.5, 0.0], "probes lost from a to b: 1 of 3"),
            "{text}"
        );
    }
}

#[test]
fn reads_localized_windows() {
    for (header, reply, lost, counts) in [
        (
            "Ping wird ausgeführt für b [10.77.0.2] mit 32 Bytes Daten:",
            "Antwort von 10.77.0.2: Bytes=32 Zeit=10ms TTL=64",
            "Zeitüberschreitung der Anforderung.",
            "Pakete: Gesendet = 2, Empfangen = 1, Verloren = 1",
        ),
        (
            "Envoi d'une requête 'Ping'  b [10.77.0.2] avec 32 octets de données :",
            "Réponse de 10.77.0.2 : octets=32 temps=10 ms TTL=64",
            "Délai d’attente de la demande dépassé.",
            "Paquets : envoyés = 2, reçus = 1, perdus = 1 (perte 50%),",
        ),
        (
            "Haciendo ping a 10.77.0.2 con 32 bytes de datos:",
            "Respuesta desde 10.77.0.2: bytes=32 tiempo=10ms TTL=64",
            "Tiempo de espera agotado para esta solicitud.",
            "Paquetes: enviados = 2, recibidos = 1, perdidos = 1",
        ),
        (
            "Обмен пакетами с b [10.77.0.2] с 32 байтами данных:",
            "Ответ от 10.77.0.2: число байт=32 время=10мс TTL=64",
            "Превышен интервал ожидания для запроса.",
            "Пакетов: отправлено = 2, получено = 1, потеряно = 1",
        ),
        (
            "b [10.77.0.2]に ping を送信しています 32 バイトのデータ:",
            "10.77.0.2 からの応答: バイト数 =32 時間 =10ms TTL=64",
            "要求がタイムアウトしました。",
            "パケット数: 送信 = 2、受信 = 1、損失 = 1",
        ),
    ] {
        let text = format!(
            "\r\n{header}\r\n{reply}\r\n{lost}\r\n\r\n10.77.0.2:\r\n    {counts}\r\n    (50%),\r\n    Min = 10ms, Max = 10ms, Avg = 10ms\r\n"
        );
        let (ms, comments) =
            read(&[log("a", None, &text)]).unwrap_or_else(|error| panic!("{error}\n{text}"));
        assert_eq!(
            (ms, &comments[1][..]),
            (vec![0.0, 5.0, 5.0, 0.0], "probes lost from a to b: 1 of 2"),
            "{text}"
        );
    }
}
