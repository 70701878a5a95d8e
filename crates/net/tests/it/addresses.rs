//! The order in which a client tries the addresses of a name.

use crate::server::{serve, serve_on};
use std::net::{SocketAddr, TcpListener};
use std::sync::{Arc, Mutex};
use tachometer_net::client::{Client, Method, Options};
use tachometer_net::settings::Settings;
use tachometer_net::url::Url;
use test_support::loopback::{WAIT_TIMEOUT, free_address};

/// Returns a client whose resolver rotates `addresses` by `rotation` after each lookup.
fn client(addresses: &[SocketAddr], rotation: usize) -> Client {
    let addresses = Mutex::new(addresses.to_vec());
    let lookup = move |_: &str, _| {
        let mut addresses = addresses.lock().unwrap();
        let result = addresses.clone();
        addresses.rotate_left(rotation);
        Ok(result)
    };
    let options = Options { lookup: Some(Arc::new(lookup)), ..Options::default() };
    Client::new(&Url::parse("http://shop.test/").unwrap(), &Settings::default(), options).unwrap()
}

fn status(client: &Client) -> Option<u16> {
    client.send(Method::GET, "", &[], &[], WAIT_TIMEOUT).ok().map(|response| response.status())
}

#[test]
fn a_connection_begins_with_the_address_that_last_accepted_one() {
    for rotation in [0, 1] {
        // After a 404, the name is resolved again.
        for expected in [200, 404] {
            let dead = free_address();
            let client = client(&[dead, serve(format!("{expected} X\r\n\r\n"))], rotation);
            assert_eq!(status(&client), Some(expected));
            // From now on, an attempt at the dead address would show.
            serve_on(TcpListener::bind(dead).unwrap(), "201 X\r\n\r\n");
            assert_eq!([(); 3].map(|()| status(&client)), [Some(expected); 3], "{rotation}");
        }
    }
}

#[test]
fn a_server_that_accepts_but_fails_does_not_hide_the_others() {
    for rotation in [0, 1] {
        for (response, first) in [("503 X\r\n\r\n", Some(503)), ("", None)] {
            let client =
                client(&[free_address(), serve(response), serve("200 X\r\n\r\n")], rotation);
            let statuses = [(); 3].map(|()| status(&client));
            assert_eq!(statuses, [first, Some(200), Some(200)], "{rotation}");
        }
    }
}
