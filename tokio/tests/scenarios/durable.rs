//! A durable subscription gets the headers of its server, or an error that names what is missing.

use stomp_tokio::Error;
use stomp_tokio::proto::UsageError;

use crate::peer::{ACTIVEMQ, ARTEMIS, RABBITMQ, config, header, start_as, within_a_second};
use crate::sources::subscribe;

#[tokio::test(start_paused = true)]
async fn each_server_gets_its_own_headers() {
    const FLAGS: &str = "durable:true auto-delete:false";
    const ACTIVEMQ_NAME: &str = "activemq.subscriptionName:n";
    const ARTEMIS_NAME: &str = "durable-subscription-name:n";
    for (server, destination, expected) in [
        (RABBITMQ, "/topic/a", &[FLAGS][..]),
        (RABBITMQ, "/exchange/a/b", &[FLAGS, "exclusive:false x-queue-name:n"]),
        (ACTIVEMQ, "/topic/a", &[ACTIVEMQ_NAME]),
        (ARTEMIS, "/topic/a", &[ARTEMIS_NAME]),
        ("", "/topic/a", &[FLAGS, ACTIVEMQ_NAME, ARTEMIS_NAME]),
    ] {
        let config = config().header("client-id", "c");
        let (client, _peer, mut connection) = start_as(config, server).await;
        let call = within_a_second(client.subscribe(destination).durable("n"));
        let (_news, frame) = tokio::join!(call, connection.confirm());
        assert_eq!(header(&frame, "id"), Some("n"));
        let is_limit = |line: &str| line.contains("prefetch") || line.contains("window");
        let (_, rest) = frame.split_once("ack:client-individual\n").unwrap();
        let headers: Vec<_> = rest.lines().take_while(|line| !is_limit(line)).collect();
        assert_eq!(headers.join(" "), expected.join(" "));
    }
}

#[tokio::test(start_paused = true)]
async fn missing_client_id_is_an_error_where_the_server_needs_one() {
    for server in [ACTIVEMQ, ARTEMIS] {
        let (client, _peer, mut connection) = start_as(config(), server).await;
        let error = client.subscribe("/topic/a").durable("n").await.unwrap_err();
        assert_eq!((&error, &*connection.frame().await), (&Error::MissingClientId, ""));
        assert!(error.to_string().contains(r#"Config::header("client-id""#));
        assert!(error.to_string().contains("stays the same after a restart"));

        let computed = || async { Ok(vec![("client-id".to_owned(), "c".to_owned())]) };
        let (client, _peer, mut connection) =
            start_as(config().headers_from(computed), server).await;
        connection.confirm_subscribe(client.subscribe("/topic/a").durable("n")).await;
    }
}

#[tokio::test(start_paused = true)]
async fn subscription_without_a_name_is_refused() {
    let (client, _peer, mut connection) = start_as(config(), RABBITMQ).await;
    for call in [
        client.subscribe("/topic/a").durable(""),
        subscribe(&client, "/topic/a durable=true"),
        subscribe(&client, "/exchange/a/b persistent=True x-queue-name="),
    ] {
        let error = within_a_second(call).await.unwrap_err();
        assert_eq!(error, Error::Refused(UsageError::UnnamedDurable.into()));
    }
    assert_eq!(connection.frame().await, "");
    let _named = connection
        .confirm_subscribe(subscribe(&client, "/topic/a durable=true x-queue-name=q"))
        .await;
    connection.confirm_subscribe(subscribe(&client, "/queue/a durable=true")).await;
}
