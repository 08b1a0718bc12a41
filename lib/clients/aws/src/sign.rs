//! Signs requests with Signature Version 4, by `aws-sigv4`.

use std::time::{Duration, SystemTime};

use aws_sigv4::http_request::{
    self, PayloadChecksumKind, PercentEncodingMode, SignableBody, SignatureLocation, SigningInstructions,
    SigningSettings, UriPathNormalizationMode,
};
use aws_sigv4::sign::v4;
use bytes::Bytes;
use http_client::Request;

use crate::Credentials;

/// An HTTP request before it is signed.
#[derive(Debug)]
pub struct UnsignedRequest<'a> {
    /// The service's signing name, such as `s3`.
    pub service: &'a str,
    /// The HTTP method.
    pub method: &'a str,
    /// The URL, with its path and query percent-encoded.
    pub url: &'a str,
    /// The headers, all of which are signed.
    pub headers: &'a [(&'a str, &'a str)],
    /// The request body.
    pub body: Bytes,
}

impl UnsignedRequest<'_> {
    /// Returns the request with its signature.
    ///
    /// # Errors
    /// Fails if the URL, a header or the session token is invalid.
    pub fn sign(&self, credentials: &Credentials, region: &str) -> http_client::Result<Request> {
        let signature = self
            .signature(credentials, region, SystemTime::now(), self.settings())
            .map_err(http_client::Error::Request)?;
        let request = Request::new(self.method, self.url).body(self.body.clone());
        let headers = self.headers.iter().copied().chain(signature.headers());
        Ok(headers.fold(request, |request, (name, value)| request.header(name, value)))
    }

    fn settings(&self) -> SigningSettings {
        let mut settings = SigningSettings::default();
        if self.service == "s3" {
            settings.payload_checksum_kind = PayloadChecksumKind::XAmzSha256;
            settings.percent_encoding_mode = PercentEncodingMode::Single;
            settings.uri_path_normalization_mode = UriPathNormalizationMode::Disabled;
        }
        settings
    }

    fn signature(
        &self,
        credentials: &Credentials,
        region: &str,
        now: SystemTime,
        settings: SigningSettings,
    ) -> Result<SigningInstructions, String> {
        let identity = credentials.clone().into();
        let params = v4::SigningParams::builder().identity(&identity).region(region).name(self.service);
        let params = params.time(now).settings(settings).build().map_err(|error| error.to_string())?.into();
        let headers = self.headers.iter().copied();
        let body = SignableBody::Bytes(&self.body);
        let output = http_request::SignableRequest::new(self.method, self.url, headers, body)
            .and_then(|request| http_request::sign(request, &params));
        let output = output.map_err(|_| "the URL or the session token has invalid characters")?;
        Ok(output.into_parts().0)
    }
}

/// Returns the query parameters that authorize a GET request of `url` for `lifetime`.
pub(crate) fn presign(
    url: &str,
    service: &str,
    credentials: &Credentials,
    region: &str,
    now: SystemTime,
    lifetime: Duration,
) -> Result<Vec<(&'static str, String)>, String> {
    let request = UnsignedRequest { service, method: "GET", url, headers: &[], body: Bytes::new() };
    let mut settings = request.settings();
    settings.signature_location = SignatureLocation::QueryParams;
    settings.expires_in = Some(lifetime);
    let (_, parameters) = request.signature(credentials, region, now, settings)?.into_parts();
    Ok(parameters.into_iter().map(|(name, value)| (name, value.into_owned())).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn signature(method: &str, path: &str, headers: &[(&str, &str)], body: &'static str) -> String {
        let secret = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY";
        let credentials = Credentials::new("AKIAIOSFODNN7EXAMPLE", secret, None, None, "test");
        let url = format!("https://examplebucket.s3.amazonaws.com{path}");
        let request = UnsignedRequest { service: "s3", method, url: &url, headers, body: body.into() };
        // 2013-05-24T00:00:00Z
        let now = SystemTime::UNIX_EPOCH + Duration::from_hours(380_376);
        let signature = request.signature(&credentials, "us-east-1", now, request.settings()).unwrap();
        let (_, authorization) = signature.headers().find(|(name, _)| *name == "authorization").unwrap();
        authorization.rsplit_once('=').unwrap().1.to_owned()
    }

    // The examples of Amazon S3's API reference, "Authenticating Requests (AWS Signature Version 4)".
    #[test]
    fn signatures_match_the_s3_reference_examples() {
        assert_eq!(
            signature("GET", "/test.txt", &[("range", "bytes=0-9")], ""),
            "f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41"
        );
        assert_eq!(
            signature("GET", "/?max-keys=2&prefix=J", &[], ""),
            "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7"
        );

        let headers =
            [("date", "Fri, 24 May 2013 00:00:00 GMT"), ("x-amz-storage-class", "REDUCED_REDUNDANCY")];
        assert_eq!(
            signature("PUT", "/test%24file.text", &headers, "Welcome to Amazon S3."),
            "98ad721746da40c64f1a55b78f14c238d841ea1380cd77a1b5971af0ece108bd"
        );
    }
}
