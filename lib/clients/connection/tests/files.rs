//! Tests the formats of CA, certificate and key files.

use connection::tls::{Identity, Trust, client_config, read_ca_file};
use fault::Fault;
use proptest::prelude::*;

use super::pki::Pki;

#[test]
fn reads_a_ca_file_however_it_was_saved() {
    let Some(pki) = Pki::new(
        r#"ca a First; ca b Second; cat a b >both
        sed 's/$/\r/' both >crlf; { printf '\357\273\277'; cat both; } >bom; iconv -t UTF-16 crlf >utf16
        sed 's/^/    /' both >indented; tr '\n' ' ' <both >one-line; printf %s%s "$(cat a)" "$(cat b)" >joined
        sed -z 's/\n/\\n/g' both >escaped; base64 both >secret; cat a.key a b b.key >with-keys
        { openssl x509 -in a -text; openssl x509 -in b -trustout -addtrust serverAuth; } >annotated
        { openssl x509 -in a -outform DER; openssl x509 -in b -outform DER; } >der
        { openssl x509 -in a -outform DER; echo; cat b; } >der-then-pem
        openssl crl2pkcs7 -nocrl -certfile both -out p7b; openssl pkcs7 -in p7b -outform DER -out p7b-der
        sed s/PKCS7/CERTIFICATE/ p7b >p7b-microsoft
        ca c Third; { cat both; openssl x509 -in c -trustout -addreject serverAuth; } >distrusted"#,
    ) else {
        return;
    };

    let names = "crlf bom utf16 indented one-line joined escaped secret with-keys annotated der p7b p7b-der \
                 p7b-microsoft distrusted der-then-pem";
    for name in names.split(' ') {
        assert_eq!(read_ca_file(&pki.path(name)).unwrap(), pki.read("both"), "{name}");
    }
}

#[test]
fn names_what_a_file_holds_instead() {
    let Some(pki) = Pki::new(
        "ca ca CA; issue a a ca ''; head -n 4 a >cut; echo '<html>' >page; : >empty
         openssl pkcs12 -export -in a -inkey a.key -passout pass:x -out p12
         openssl pkey -in a.key -aes128 -passout pass:x -out locked
         openssl ec -in a.key -aes128 -passout pass:x -out locked-sec1",
    ) else {
        return;
    };

    let files =
        [("a.key", "only a key"), ("a.csr", "signing request"), ("cut", "truncated"), ("p12", "PKCS #12")];
    for (name, words) in files.into_iter().chain([("page", "no certificate"), ("empty", "no certificate")]) {
        let message = read_ca_file(&pki.path(name)).unwrap_err().to_string();
        assert!(message.contains(&format!("{name}: ")) && message.contains(words), "{message}");
    }
    for (key, words) in
        [("locked", "passphrase"), ("locked-sec1", "passphrase"), ("a", "no private key"), ("p12", "#12")]
    {
        let error = Identity::from_files(&pki.path("a"), &pki.path(key)).unwrap_err();
        assert!(error.to_string().contains(words) && error.hint().is_some(), "{error}");
    }

    let error = Identity::from_files(&pki.path("a"), &pki.path("ca.key")).unwrap_err();
    assert!(error.to_string().contains("does not belong"), "{error}");
}

#[test]
fn reads_an_identity_in_any_order_and_key_format() {
    let Some(pki) = Pki::new(
        "ca ca CA; issue a a ca ''; cat ca a.key a >one; cp one one.key
         cp a sec1; { openssl ecparam -name prime256v1; openssl ec -in a.key; } >sec1.key
         openssl x509 -in a -outform DER -out der; openssl pkey -in a.key -outform DER -out der.key
         KEY=rsa:2048; issue rsa a ca ''; openssl rsa -in rsa.key -traditional -out pkcs1; mv pkcs1 rsa.key
         KEY=ed25519; issue edwards a ca ''",
    ) else {
        return;
    };

    for client in ["one", "sec1", "der", "rsa", "edwards"] {
        assert_eq!(pki.accept("ca", Some(client)), Ok(()), "{client}");
    }
}

proptest! {
    #[test]
    fn arbitrary_content_is_refused(bytes: Vec<u8>, text in "(-----BEGIN |-----END|-----|CERTIFICATE|MII|=|\n){0,9}") {
        for content in [bytes, text.into_bytes()] {
            prop_assert!(client_config(&Trust::System, Some(&Identity::from_pem(&content, &content))).is_err());
            prop_assert!(client_config(&Trust::Ca(content), None).is_err());
        }
    }
}
