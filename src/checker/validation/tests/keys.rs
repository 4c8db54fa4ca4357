//! Keys and certificates. The RSA key protects nothing, and is fixed because rcgen cannot generate one of 1024 bits.

use data_encoding::BASE64;

/// From `openssl genrsa -traditional 1024`.
const RSA_KEY: &str = "\
MIICXQIBAAKBgQCxzK1e+jisr2Le6kzqcZ9khSuHgLYmglxegF5+MIiDfFudi9M1
aUs+hr0qmFUhKgqJSqnguKY+RECLgAC9CnzPSWQ6ecRi1eYFNYKEt9yRwUoRR3Ez
4UUneH4gtkh9zQNbUFmxhO5hHPGMsYk9kfGkHIH/wDBvNe1IAfXC3PnfIwIDAQAB
AoGAY4qWqaznG+7ZKLn+M+dG+I0B8Mvjrq2fLx0pSfa8BvkRhaOprKZ1hN0EfRtp
1bZmzbRqZTCbihLGHBOe1jdP5gH1Rge4NLumkVct0gKG4lElbSo2TSrAzvHtBnC+
i3s5Hp3a9NLOMlwQSF1zUAZ3J1LQLZ8OWqqqPc/oZcdCKqECQQDi9qra2/PQ5rby
8Rv3ufxZ2JQEITRWE3E1eHutE+nhIIFdkN0GWw0RgN4dio/5sDmSeRUKXZrpd6u2
wm2fPh3xAkEAyIvUARNIznRa5cGex4njkb2mbk172VMtOYa76m+jXRKnN6jHcuGw
HSTPG4zFrnoEPzN0JvkIBTrdwnldfZbKUwJAYZLoSyUKggHeHz22516G9d1dbRUV
WfgL0JAWo4cPImEGHMKdsxDL4n2DgDHEyfSQG7+AYy9w3PQ811ppJG/hEQJBAJ3I
/h12ecMN4vKAGxftkmH5b/e6+OVtPtjS/Aigm0zAP1ZYccwea30Sl+yaHnJ/R9Yd
+pYrOzc6MH4xFPCZ8kcCQQCMNIQzBllHIKqFS/1PPkT7v8KpFCi7opFRJpVKa5B1
rEiHW9HOu1d7n5CP5DoI9Q+ftosTRk+//LGQdoCho11g";

/// From `openssl req -x509 -key KEY -subj /CN=mail.example.com -days 36500`.
pub const RSA_CERTIFICATE: &str = "\
-----BEGIN CERTIFICATE-----
MIICFDCCAX2gAwIBAgIUMP782yQdqfocycmBvmMthlNUGmUwDQYJKoZIhvcNAQEL
BQAwGzEZMBcGA1UEAwwQbWFpbC5leGFtcGxlLmNvbTAgFw0yNjEyMzAyMjI1MDRa
GA8yMTI2MTIwNjIyMjUwNFowGzEZMBcGA1UEAwwQbWFpbC5leGFtcGxlLmNvbTCB
nzANBgkqhkiG9w0BAQEFAAOBjQAwgYkCgYEAscytXvo4rK9i3upM6nGfZIUrh4C2
JoJcXoBefjCIg3xbnYvTNWlLPoa9KphVISoKiUqp4LimPkRAi4AAvQp8z0lkOnnE
YtXmBTWChLfckcFKEUdxM+FFJ3h+ILZIfc0DW1BZsYTuYRzxjLGJPZHxpByB/8Aw
bzXtSAH1wtz53yMCAwEAAaNTMFEwHQYDVR0OBBYEFMpv3IuhD+bI8SKYMLP+jZ5V
l42fMB8GA1UdIwQYMBaAFMpv3IuhD+bI8SKYMLP+jZ5Vl42fMA8GA1UdEwEB/wQF
MAMBAf8wDQYJKoZIhvcNAQELBQADgYEASl4NpRJGdX/YoibKYBEbuRI1pav1E9Nb
CJziwXG3QD97DxOTBhntcHlaTa2e6jVBNua9mxXAu3R08tT/wq9AofHI6nVfUxS2
ig5VaKvqtxhCWIKIdjWeFeOQr/2t0GggG+eV4dWcuPv2ZC1+e23vz4qAKVAAMjdQ
uUviZYqfyz4=
-----END CERTIFICATE-----
";

pub fn pem(label: &str, body: &str) -> String {
    format!("-----BEGIN {label}-----\n{body}\n-----END {label}-----\n")
}

pub fn rsa_key() -> String {
    pem("RSA PRIVATE KEY", RSA_KEY)
}

/// The same key as `openssl pkcs8 -topk8 -nocrypt` encodes it.
pub fn rsa_key_as_pkcs8() -> String {
    let mut der = BASE64.decode(b"MIICdwIBADANBgkqhkiG9w0BAQEFAASCAmE=").unwrap();
    der.extend(BASE64.decode(RSA_KEY.replace('\n', "").as_bytes()).unwrap());
    pem("PRIVATE KEY", &BASE64.encode(&der))
}

/// A new private key and its certificate, in PEM format.
pub struct Identity {
    pub key: String,
    pub certificate: String,
}

impl Identity {
    pub fn new() -> Self {
        Self::of(&rcgen::PKCS_ECDSA_P256_SHA256)
    }

    pub fn of(algorithm: &'static rcgen::SignatureAlgorithm) -> Self {
        let key = rcgen::KeyPair::generate_for(algorithm).unwrap().serialize_pem();
        Self { certificate: certificate_until(&key, 3000), key }
    }

    /// One file with both.
    pub fn combined(&self) -> String {
        format!("{}{}", self.certificate, self.key)
    }
}

pub fn certificate_until(key: &str, year: i32) -> String {
    let mut parameters = rcgen::CertificateParams::new(["mail.example.com".to_owned()]).unwrap();
    parameters.not_after = rcgen::date_time_ymd(year, 1, 1);
    parameters.self_signed(&rcgen::KeyPair::from_pem(key).unwrap()).unwrap().pem()
}
