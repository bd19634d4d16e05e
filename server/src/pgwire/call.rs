//! The FunctionCall message: one function by its OID, as the large object interfaces of libpq and its relatives call them.

use super::connection::{Connection, Sql};
use super::decode;
use super::extended::parameter;
use super::input::Frame;
use super::run::function_result;
use sql::session::Portal;
use std::io;

impl Connection {
    pub(super) async fn function_call(&mut self, frame: &Frame) -> io::Result<()> {
        let before = self.out.len();
        if let Err(error) = self.call(frame).await {
            self.out.truncate(before);
            self.error(&error, None);
        }
        self.sync_and_ready().await
    }

    async fn call(&mut self, frame: &Frame) -> Sql<()> {
        let mut portal = self.called(frame)?;
        function_result(self, &mut portal).await?;
        self.session.finish(true).await
    }

    fn called(&mut self, frame: &Frame) -> Sql<Portal> {
        let mut message = decode::call(self.input.body(frame))?;
        let prepared = self.session.function_call(message.function, message.count)?;
        let info = self.session.info()?;
        let mut values = Vec::with_capacity(message.count);
        for (at, ty) in prepared.params.iter().enumerate() {
            values.push(parameter(*ty, message.value()?, message.formats.of(at), &info)?);
        }
        self.session.open_call(prepared, values, message.result_format()?)
    }
}
