//! Tests which shares are refused, and what is negotiated. The lab tests against OpenSSL.

use std::sync::Arc;

use rustls::NamedGroup::{X25519, X25519MLKEM768, secp256r1};
use rustls::crypto::SupportedKxGroup as _;
use rustls::pki_types::PrivateKeyDer;
use rustls::version::TLS12;
use rustls::{
    ALL_VERSIONS, ClientConfig, ClientConnection, Connection, HandshakeKind, NamedGroup,
    RootCertStore, ServerConfig, ServerConnection, SupportedProtocolVersion,
};

use super::hybrid::{INVALID_SHARE, X25519MlKem768};
use super::*;

fn client_share() -> Vec<u8> {
    X25519MlKem768.start().unwrap().pub_key().to_vec()
}

/// Returns `share` at other lengths, and with X25519 points that give an all-zero secret.
fn spoiled(share: &[u8]) -> Vec<Vec<u8>> {
    let lengths = [0, 31, 32, 1_088, 1_119, 1_120, 1_121, 1_184, 1_215, 1_216, 1_217];
    let lengths = lengths.into_iter().filter(|len| *len != share.len());
    let resized = lengths.map(|len| share.iter().copied().cycle().take(len).collect());
    let low_order = [0, 1].map(|point| [&share[..share.len() - 32], &[point], &[0; 31]].concat());
    resized.chain(low_order).collect()
}

#[test]
fn both_ends_agree_and_every_share_is_fresh() {
    let offer = X25519MlKem768.start().unwrap();
    let [answer, again] =
        [(); 2].map(|()| X25519MlKem768.start_and_complete(offer.pub_key()).unwrap());
    assert_eq!((offer.pub_key().len(), answer.pub_key.len()), (1_216, 1_120));
    assert_ne!(offer.pub_key()[..1_184], client_share()[..1_184]);
    assert_ne!(answer.pub_key[..1_088], again.pub_key[..1_088]);

    let secret = offer.complete(&answer.pub_key).unwrap();
    assert_eq!(secret.secret_bytes(), answer.secret.secret_bytes());
    assert_eq!(secret.secret_bytes().len(), 64);
}

#[test]
fn a_server_refuses_other_lengths_a_zero_secret_and_an_invalid_key() {
    let mut unreduced = client_share();
    unreduced[..2].fill(0xff);
    for share in spoiled(&client_share()).into_iter().chain([unreduced]) {
        assert_eq!(
            X25519MlKem768.start_and_complete(&share).err(),
            Some(INVALID_SHARE),
            "{}",
            share.len()
        );
    }
}

#[test]
fn a_client_refuses_other_lengths_and_a_zero_secret() {
    let offer = || X25519MlKem768.start().unwrap();
    let answer = X25519MlKem768.start_and_complete(&client_share()).unwrap();
    for share in spoiled(&answer.pub_key) {
        assert_eq!(offer().complete(&share).err(), Some(INVALID_SHARE), "{}", share.len());
    }
    assert_eq!(offer().complete_hybrid_component(&[0; 32]).err(), Some(INVALID_SHARE));
}

/// One end of a handshake.
type TlsEndpointConfig<'a> = (CryptoProvider, &'a [&'static SupportedProtocolVersion]);

fn ours() -> TlsEndpointConfig<'static> {
    (provider(), ALL_VERSIONS)
}

fn only(group: NamedGroup) -> TlsEndpointConfig<'static> {
    let mut provider = provider();
    provider.kx_groups.retain(|offered| offered.name() == group);
    (provider, ALL_VERSIONS)
}

fn pass(from: &mut Connection, to: &mut Connection) {
    let mut flight = Vec::new();
    from.write_tls(&mut flight).unwrap();

    let mut unread = flight.as_slice();
    while !unread.is_empty() {
        to.read_tls(&mut unread).unwrap();
        to.process_new_packets().unwrap();
    }
}

/// Completes a handshake, and returns what the client reports.
fn handshake(
    client: TlsEndpointConfig<'_>,
    server: TlsEndpointConfig<'_>,
) -> (NamedGroup, HandshakeKind) {
    let own = rcgen::generate_simple_self_signed(["relay.test".to_owned()]).unwrap();
    let key = PrivateKeyDer::Pkcs8(own.signing_key.serialize_der().into());
    let config = ServerConfig::builder_with_provider(Arc::new(server.0))
        .with_protocol_versions(server.1)
        .unwrap();
    let config =
        config.with_no_client_auth().with_single_cert(vec![own.cert.der().clone()], key).unwrap();
    let mut server = Connection::from(ServerConnection::new(Arc::new(config)).unwrap());

    let mut roots = RootCertStore::empty();
    roots.add(own.cert.der().clone()).unwrap();
    let config = ClientConfig::builder_with_provider(Arc::new(client.0))
        .with_protocol_versions(client.1)
        .unwrap();
    let config = Arc::new(config.with_root_certificates(roots).with_no_client_auth());
    let mut client =
        Connection::from(ClientConnection::new(config, "relay.test".try_into().unwrap()).unwrap());

    for _ in 0..3 {
        pass(&mut client, &mut server);
        pass(&mut server, &mut client);
    }
    assert!(!client.is_handshaking() && !server.is_handshaking());
    (client.negotiated_key_exchange_group().unwrap().name(), client.handshake_kind().unwrap())
}

#[test]
fn the_hybrid_group_is_preferred() {
    assert_eq!(handshake(ours(), ours()), (X25519MLKEM768, HandshakeKind::Full));
}

#[test]
fn a_classical_peer_costs_a_retry_only_if_it_lacks_x25519() {
    assert_eq!(handshake(ours(), only(X25519)), (X25519, HandshakeKind::Full));
    assert_eq!(handshake(only(X25519), ours()), (X25519, HandshakeKind::Full));
    assert_eq!(
        handshake(ours(), only(secp256r1)),
        (secp256r1, HandshakeKind::FullWithHelloRetryRequest)
    );
}

#[test]
fn tls_1_2_works_with_a_classical_group() {
    assert_eq!(handshake(ours(), (provider(), &[&TLS12])), (X25519, HandshakeKind::Full));
    assert_eq!(handshake((provider(), &[&TLS12]), ours()), (X25519, HandshakeKind::Full));
}
