//! Authentication with client certificates.

use super::{Site, logs, psql, until, who};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use std::os::unix::fs::PermissionsExt;

type Authority = CertifiedIssuer<'static, KeyPair>;

pub(super) fn named(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params
}

/// All have the same name: only their keys tell them apart.
pub(super) fn authority() -> Authority {
    let mut params = named("authority");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
}

/// The connection options with which psql presents the certificate.
pub(super) fn issue(site: &Site, file: &str, params: &CertificateParams, by: &Authority) -> String {
    let key = KeyPair::generate().unwrap();
    site.write(file, params.signed_by(&key, by).unwrap().pem() + &key.serialize_pem());
    let path = site.path(file);
    std::fs::set_permissions(&path, PermissionsExt::from_mode(0o600)).unwrap();
    format!("sslmode=require sslcert={path} sslkey={path}")
}

#[test]
fn a_certificate_counts_if_the_authority_has_signed_it_for_the_role() {
    let site = Site::with_rules(
        "host all postgres all trust
         hostssl all ann all cert
         hostssl all any all trust clientcert=verify-ca
         hostssl all full all trust clientcert=verify-full
         hostssl all bob all scram-sha-256 clientcert=verify-full",
    );
    assert!(site.rejection(&[]).contains("line 2: client certificates can only be checked with"));
    let (ours, theirs) = (authority(), authority());
    site.write("ca", "");
    assert!(site.rejection(&["--tls-client-ca", &site.path("ca")]).contains("ca: no certificate in it"));
    site.write("ca", ours.pem());
    let server = site.start(&["--tls-client-ca", &site.path("ca")]);
    psql(
        &server,
        "",
        "CREATE USER ann; CREATE USER \"any\"; CREATE USER \"full\"; CREATE USER bob PASSWORD 'b'",
    );
    let [ann, bob] = ["ann", "bob"].map(|name| issue(&site, name, &named(name), &ours));
    let none = "sslmode=require".to_owned();
    for (shown, words, expected) in [
        (&none, "", "postgres"),
        (&ann, "user=ann", "ann"),
        (&none, "user=ann", "connection requires a valid client certificate"),
        (&bob, "user=ann", "certificate authentication failed for user \"ann\""),
        (&bob, "user=any", "any"),
        (&none, "user=any", "connection requires a valid client certificate"),
        (&bob, "user=full", "\"trust\" authentication failed for user \"full\""),
        (&bob, "user=bob password=b", "bob"),
        (&bob, "user=bob password=c", "password authentication failed for user \"bob\""),
        (&ann, "user=bob password=b", "password authentication failed for user \"bob\""),
        (&none, "user=bob password=b", "connection requires a valid client certificate"),
    ] {
        assert_eq!(who(&server, &format!("{shown} {words}")), expected, "{shown} {words}");
    }

    let mut old = named("ann");
    old.not_after = rcgen::date_time_ymd(2001, 1, 1);
    let (expired, foreign) =
        (issue(&site, "old", &old, &ours), issue(&site, "foreign", &named("ann"), &theirs));
    let gets_in = |shown: &str| who(&server, &format!("{shown} user=ann")) == "ann";
    assert!(!gets_in(&expired) && !gets_in(&foreign));
    logs(&server, "could not accept SSL connection: invalid peer certificate");

    site.write("ca", "nothing");
    server.signal(libc::SIGHUP);
    logs(&server, "nothing was changed");
    assert!(gets_in(&ann));
    site.write("ca", theirs.pem());
    server.signal(libc::SIGHUP);
    until("the other authority", || gets_in(&foreign));
    assert!(!gets_in(&ann));
}
