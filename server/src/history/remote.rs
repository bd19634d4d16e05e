//! A request for history or for checks on a connection of its own. Each message is its length, u32 BE, and a message of `history.proto`.

use super::History;
use crate::checks::{Checker, Demand};
use cluster::NodeId;
use cluster::net::{Link, Net};
use cluster::proto::history::{Page, Request, request::Kind};
use prost::Message;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

pub(crate) const TIMEOUT: Duration = Duration::from_secs(3);
/// A page is a segment and the current minute.
const MAX_BYTES: usize = 16 << 20;
const MAX_FIELDS: usize = 1 << 20;

impl History {
    /// Any thread may block on the answer.
    pub(crate) fn ask(
        &self,
        net: Arc<Net>,
        node: NodeId,
        request: Request,
        timeout: Duration,
    ) -> impl Future<Output = io::Result<Page>> + use<> {
        let asking = async move {
            let mut link = net.history_link(node).await.map_err(io::Error::other)?;
            write(&mut link, &request).await?;
            read(&mut link).await
        };
        let asked = self.runtime.spawn(async move { tokio::time::timeout(timeout, asking).await? });
        async { asked.await? }
    }

    pub(crate) fn serve(self: &Arc<History>, mut link: Link, checker: Arc<Checker>) {
        let history = self.clone();
        let serving = async move {
            let request: Request = read(&mut link).await?;
            let page = match request.kind {
                Some(Kind::Checks(_)) => Page { checks: checker.run(Demand::FRESH).await, ..Page::default() },
                _ => history.answer(request).await,
            };
            write(&mut link, &page).await
        };
        self.runtime.spawn(async { tokio::time::timeout(TIMEOUT + Demand::FRESH.patience, serving).await });
    }
}

async fn write(link: &mut Link, message: &impl Message) -> io::Result<()> {
    let length = u32::try_from(message.encoded_len()).map_err(io::Error::other)?;
    link.write_all(&[&length.to_be_bytes()[..], &message.encode_to_vec()].concat()).await?;
    link.flush().await
}

async fn read<M: Message + Default>(link: &mut Link) -> io::Result<M> {
    let malformed = || io::Error::new(io::ErrorKind::InvalidData, "a malformed message");
    let length = Some(link.read_u32().await? as usize).filter(|length| *length <= MAX_BYTES);
    let mut bytes = vec![0; length.ok_or_else(malformed)?];
    link.read_exact(&mut bytes).await?;
    cluster::proto::decode(bytes.into(), MAX_FIELDS).ok_or_else(malformed)
}
