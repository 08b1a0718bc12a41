//! Pulls images through containerd's Container Runtime Interface (CRI), as the kubelet does.
//!
//! Only such a pull uses the daemon's logins, mirrors and proxy. `ctr` does not read them, and a node need not have
//! `crictl`.

use std::io;
use std::time::Instant;

use prost::Message;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::Endpoint;
use tonic_prost::ProstCodec;

const ENDPOINT: &str = "unix:///run/containerd/containerd.sock";

/// The field that `ImageStatusRequest`, `ImageStatusResponse` and `PullImageRequest` have in common.
#[derive(Clone, PartialEq, Message)]
struct ImageMessage {
    #[prost(message, optional, tag = "1")]
    image: Option<Image>,
}

#[derive(Clone, PartialEq, Message)]
struct Image {
    /// The name in a request, and the ID in a response.
    #[prost(string, tag = "1")]
    reference: String,
}

/// Pulls the image, unless the node has it.
///
/// # Errors
/// Fails if containerd does not serve the CRI, if the pull fails, or at the deadline.
pub fn ensure_image(image: &str, deadline: Instant) -> io::Result<()> {
    let ensure = async {
        let status: ImageMessage = call("/runtime.v1.ImageService/ImageStatus", image).await?;
        if status.image.is_some() { Ok(()) } else { call("/runtime.v1.ImageService/PullImage", image).await }
    };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(async { tokio::time::timeout_at(deadline.into(), ensure).await? })
}

async fn call<R: Message + Default + 'static>(method: &'static str, image: &str) -> io::Result<R> {
    let mut grpc = Grpc::new(Endpoint::from_static(ENDPOINT).connect_lazy());
    grpc.ready().await.map_err(io::Error::other)?;
    let request = tonic::Request::new(ImageMessage { image: Some(Image { reference: image.to_owned() }) });
    grpc.unary(request, PathAndQuery::from_static(method), ProstCodec::default())
        .await
        .map(tonic::Response::into_inner)
        .map_err(|status| io::Error::other(format!("containerd: {}", status.message())))
}
