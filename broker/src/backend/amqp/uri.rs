//! Parses AMQP URIs. Errors never quote the input, because it contains a password.

use lapin::uri::{AMQPScheme, AMQPUri};
use url::Url;

/// The maximum length of a virtual host name in bytes. AMQP encodes it in one byte.
pub(super) const MAX_VIRTUAL_HOST: usize = 255;

/// The TLS parameters of RabbitMQ's Erlang client, which lapin would ignore.
const TLS_PARAMETERS: [&str; 5] =
    ["cacertfile", "certfile", "keyfile", "server_name_indication", "verify"];

const NOT_A_URI: &str = "not an AMQP URI; expected amqp[s]://user:password@host:port/vhost";

pub(super) fn parse(text: &str) -> Result<AMQPUri, String> {
    if let Some(delimiter) = unescaped_delimiter(text) {
        return Err(format!(
            "the host of the AMQP URI is ambiguous; write {delimiter:?} in a user or password as \
             %{:02X}, and '@' in a virtual host as %40",
            u32::from(delimiter)
        ));
    }
    let url = Url::parse(text).map_err(|_| NOT_A_URI)?;
    // lapin's errors can quote the input.
    let uri = for_lapin(text, &url).parse::<AMQPUri>().map_err(|error| {
        if error.contains("255 bytes") {
            "the name of the virtual host exceeds 255 bytes, or contains NUL"
        } else {
            NOT_A_URI
        }
    })?;
    if uri.scheme == AMQPScheme::AMQPS {
        for (name, value) in url.query_pairs() {
            if TLS_PARAMETERS.contains(&&*name) && value != "verify_peer" {
                return Err(format!(
                    "the URI parameter `{name}` is not supported; RabbitMQ's certificate is always \
                     verified, with the system's roots or those of --amqp-ca"
                ));
            }
        }
    }
    Ok(uri)
}

/// Rewrites two forms that the broker accepts and lapin refuses: a fragment, and `amqp:/vhost`.
fn for_lapin(text: &str, url: &Url) -> String {
    let text = text.split_once('#').map_or(text, |(before, _)| before);
    if url.has_authority() || url.cannot_be_a_base() {
        text.to_owned()
    } else {
        text.replacen(':', "://", 1)
    }
}

/// Returns whether the host, port and virtual host may really be parts of a user and password.
///
/// `amqp://mq:5673/team@prod` is also the user `mq` with the password `5673/team` on the host `prod`.
pub(super) fn is_ambiguous(text: &str) -> bool {
    split_ambiguous(text).is_some()
}

/// Splits `scheme://authority/path@tail` into `authority`, the delimiter after it, and `tail`.
///
/// The host is in `authority` if the virtual host contains `@`, and in `tail` if the password
/// contains the delimiter. Returns `None` for other URIs, and if neither reading has a password.
fn split_ambiguous(text: &str) -> Option<(&str, char, &str)> {
    let (_, rest) = text.split_once("://")?;
    let (before, tail) = rest.rsplit_once('@')?;
    if !before.contains(':') {
        return None;
    }
    let delimiter = before.chars().find(|character| "#/?".contains(*character))?;
    let (authority, _) = before.split_once(delimiter)?;
    Some((authority, delimiter, tail))
}

/// Returns the `/`, `?` or `#` that evidently belongs to the user or password.
///
/// The rule is that of stomp-tokio's `Address`, except that it accepts `host:port` without a user.
fn unescaped_delimiter(text: &str) -> Option<char> {
    let (authority, delimiter, tail) = split_ambiguous(text)?;
    let tail_host = tail.split(['/', '?', '&']).next().unwrap_or_default().trim_end();
    let tail_is_server = has_port(tail_host) || tail.starts_with('[') || tail.contains('/');
    // In `user:pass/word@host`, what follows the colon cannot be a port.
    let starts_password =
        authority.contains(':') && !authority.contains(['@', '[']) && !has_port(authority);
    (delimiter != '/' || tail_is_server || starts_password).then_some(delimiter)
}

fn has_port(server: &str) -> bool {
    server.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok())
}

#[cfg(test)]
mod tests {
    use core::fmt::Write;

    use fastrand::Rng;

    use super::*;

    fn text(rng: &mut Rng, pieces: &[&str]) -> String {
        (0..rng.usize(1..6)).map(|_| *rng.choice(pieces).unwrap()).collect()
    }

    fn escape(text: &str) -> String {
        text.bytes().fold(String::new(), |mut escaped, byte| {
            write!(escaped, "%{byte:02X}").unwrap();
            escaped
        })
    }

    const PIECES: &[&str] =
        &["zq", "12", "@", "/", ":", "?", "#", "%", "[", "]", "=", "&", "\\", " ", "\u{e9}"];
    const HOSTS: [&str; 4] = ["rabbit", "mq.example", "192.0.2.1", "[2001:db8::1]"];

    #[test]
    fn escaped_parts_are_read_back() {
        for seed in 0..2000 {
            let mut rng = Rng::with_seed(seed);
            let [user, password, vhost] = [(); 3].map(|()| text(&mut rng, PIECES));
            let host = rng.choice(HOSTS).unwrap();
            let (scheme, default) = rng.choice([("amqp", 5672), ("amqps", 5671)]).unwrap();
            let port = rng.bool().then(|| rng.u16(1..));
            let suffix = port.map(|port| format!(":{port}")).unwrap_or_default();
            let [u, p, v] = [&user, &password, &vhost].map(|part| escape(part));
            let uri = parse(&format!("{scheme}://{u}:{p}@{host}{suffix}/{v}")).unwrap();
            assert_eq!(uri.authority.userinfo.username, user, "seed {seed}");
            assert_eq!(uri.authority.userinfo.password, password, "seed {seed}");
            assert_eq!(uri.authority.host, host.trim_matches(['[', ']']), "seed {seed}");
            assert_eq!(uri.authority.port, port.unwrap_or(default), "seed {seed}");
            assert_eq!(uri.vhost, vhost, "seed {seed}");
        }
    }

    #[test]
    fn unescaped_credentials_never_select_the_host_or_reach_an_error() {
        let mut refused = 0;
        for seed in 0..5000 {
            let mut rng = Rng::with_seed(seed);
            let user = text(&mut rng, PIECES);
            let password = text(&mut rng, PIECES);
            let host = rng.choice(HOSTS).unwrap();
            // Without a port and a path, the rest of a password cannot be told from a virtual host.
            let end = rng.choice([":5672", ":1/", "/%2f", ":5672/v?heartbeat=5", ":1\n"]).unwrap();
            let text = format!("amqp://{user}:{password}@{host}{end}");
            match parse(&text) {
                Ok(uri) => assert_eq!(uri.authority.host, host.trim_matches(['[', ']']), "{text}"),
                Err(error) => {
                    assert!(!error.contains("zq") && !error.contains("12"), "{text}: {error}");
                    refused += 1;
                }
            }
        }
        assert!((500..4500).contains(&refused), "{refused}");
    }

    #[test]
    fn virtual_host_may_contain_an_at_sign() {
        for server in ["u:p@mq", "u:p@mq:1", "mq", "mq:5673", "127.0.0.1:1", "[::1]", "[::1]:1"] {
            for query in ["", "?heartbeat=5"] {
                let uri = parse(&format!("amqp://{server}/team@prod{query}")).unwrap();
                assert_eq!(uri.vhost, "team@prod", "{server}");
            }
        }
        assert_eq!(parse("amqp://mq/team:a@prod").unwrap().vhost, "team:a@prod");
    }

    #[test]
    fn virtual_host_may_end_like_a_port_if_no_password_can_be_misread() {
        for (server, vhost) in [("mq", "team@prod:1"), ("mq", "a=b@c:1"), ("u:p@mq", "team@r&d:1")]
        {
            let uri = parse(&format!("amqp://{server}/{vhost}")).unwrap();
            assert_eq!((&*uri.authority.host, &*uri.vhost), ("mq", vhost));
        }
    }

    #[test]
    fn password_that_cannot_be_a_port_is_refused() {
        for start in ["", "zq", "12zq", "65536"] {
            let error = parse(&format!("amqp://user:{start}/x@mq")).unwrap_err();
            assert!(error.contains("%2F"), "{start}: {error}");
        }
    }

    #[test]
    fn misread_credentials_are_always_marked_as_ambiguous() {
        let mut misread = 0;
        for seed in 0..20_000 {
            let mut rng = Rng::with_seed(seed);
            let user = text(&mut rng, PIECES);
            let password = text(&mut rng, PIECES);
            let text = format!("amqp://{user}:{password}@rabbit");
            if parse(&text).is_ok_and(|uri| uri.authority.host != "rabbit") {
                assert!(is_ambiguous(&text), "{text}");
                misread += 1;
            }
        }
        assert!(misread > 100, "{misread}");
        for text in ["amqp://mq:5673/team%40prod", "amqp://mq/team@prod", "amqp://u:p@s@mq/%2f"] {
            assert!(!is_ambiguous(text), "{text}");
        }
    }

    #[test]
    fn fragment_and_missing_authority_are_accepted() {
        for (text, plain) in [
            ("amqp://u:p@mq/v#note", "amqp://u:p@mq/v"),
            ("amqp://mq/v?heartbeat=5#note", "amqp://mq/v?heartbeat=5"),
            ("amqp:/v", "amqp://localhost/v"),
        ] {
            assert_eq!(parse(text).unwrap(), parse(plain).unwrap(), "{text}");
        }
    }

    #[test]
    fn only_an_absent_user_or_password_is_guest() {
        for (userinfo, expected) in [
            ("", ("guest", "guest")),
            ("u@", ("u", "guest")),
            ("u:@", ("u", "")),
            (":p@", ("", "p")),
            ("@", ("", "guest")),
        ] {
            let read = parse(&format!("amqp://{userinfo}mq")).unwrap().authority.userinfo;
            assert_eq!((&*read.username, &*read.password), expected, "{userinfo}");
        }
    }

    #[test]
    fn long_virtual_host_is_named_as_the_cause() {
        let with_len = |len| parse(&format!("amqp://mq/{}", "v".repeat(len)));
        assert!(with_len(MAX_VIRTUAL_HOST).is_ok());
        assert!(with_len(MAX_VIRTUAL_HOST + 1).unwrap_err().contains("exceeds 255 bytes"));
    }

    #[test]
    fn tls_parameters_are_refused_rather_than_ignored() {
        for query in ["verify=verify_none", "cacertfile=ca.pem", "heartbeat=5&certfile=a.pem"] {
            let error = parse(&format!("amqps://mq/%2f?{query}")).unwrap_err();
            assert!(error.contains("--amqp-ca"), "{error}");
        }
        assert!(parse("amqps://mq/%2f?verify=verify_peer").is_ok());
    }
}
