//! Names of sagas in the arguments of functions.

use sql_catalog::catalog::sagas::no_saga;
use sql_catalog::catalog::{SagaDescriptor, schema_name};
use sql_types::Result;
use sql_types::quote::quote_identifier;

use super::{Names, split};

impl<'a> Names<'a> {
    /// The saga that a text means: `schema.name` in SQL's spelling, or else exactly its name, without quotes or folding.
    pub fn find_saga(&self, text: &str) -> Result<&'a SagaDescriptor> {
        if text.contains('.')
            && let Ok([schema, name]) = split(text).as_deref()
            && let Some(saga) =
                self.catalog.schema(schema).and_then(|schema| self.catalog.saga_in(schema, name))
        {
            return self.require_schema_of(text).map(|()| saga);
        }
        self.catalog.saga_along(&self.session.search_path, text).ok_or_else(|| no_saga(text))
    }

    pub fn saga_qualified(&self, saga: &SagaDescriptor) -> String {
        [&*schema_name(self.catalog, saga.schema), &saga.name].map(quote_identifier).join(".")
    }
}
