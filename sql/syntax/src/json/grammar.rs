//! The grammar of what is between the parentheses of a form.

use super::parts::{Parsed, Source};
use super::{Behavior, Extraction, Form, Format, Options, Passing, Returning, TableColumn, TablePath, Value};
use sql_types::types::sql_json::{self, Keys, Nulls, QueryFunction, Quotes, Wrapper};
use sqlparser::ast::{Expr, Ident, ObjectName, OrderByExpr, OrderByOptions, OrderBySort};

pub(super) struct Grammar<S>(pub(super) S);

impl<'t, S: Source<'t>> Grammar<S> {
    /// Takes the words if they follow in this order.
    pub(super) fn take(&mut self, words: &[&str]) -> bool {
        let follow = words.iter().enumerate().all(|(ahead, word)| self.0.is(ahead, word));
        if follow {
            words.iter().for_each(|word| self.0.skip(word));
        }
        follow
    }

    /// Takes the first phrase that follows.
    pub(super) fn one_of<T: Clone>(&mut self, phrases: &[(&[&str], T)]) -> Option<T> {
        phrases.iter().find(|(words, _)| self.take(words)).map(|(_, meaning)| meaning.clone())
    }

    fn expect(&mut self, words: &[&str]) -> Parsed<()> {
        if words.iter().all(|word| self.take(&[word])) { Ok(()) } else { self.0.unexpected() }
    }

    fn list<T>(&mut self, item: fn(&mut Self) -> Parsed<T>) -> Parsed<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.take(&[","]) {
            items.push(item(self)?);
        }
        Ok(items)
    }

    pub(super) fn form(&mut self, name: &str) -> Parsed<Form<'t>> {
        let form = match name {
            "json" => Form::Parse(self.value()?, self.keys()),
            "json_scalar" => Form::Scalar(self.0.expr()?),
            "json_serialize" => Form::Serialize(self.value()?, self.returning()?),
            "json_object" if self.is_empty() => Form::Object(vec![], self.options(Nulls::Kept, Keys::Any)?),
            "json_object" => Form::Object(self.list(Self::member)?, self.object_options()?),
            "json_array" if self.is_empty() => Form::Array(vec![], self.options(Nulls::Absent, Keys::Any)?),
            "json_array" => self.array()?,
            "json_objectagg" => {
                let (key, value) = self.member()?;
                Form::ObjectAggregate(key, value, self.object_options()?)
            }
            "json_arrayagg" => {
                let value = self.value()?;
                let order = if self.take(&["ORDER", "BY"]) { self.list(Self::sort_key)? } else { vec![] };
                Form::ArrayAggregate(value, order, self.array_options()?)
            }
            "json_exists" => self.query_function(QueryFunction::Exists)?,
            "json_value" => self.query_function(QueryFunction::Value)?,
            "json_query" => self.query_function(QueryFunction::Query)?,
            "json_table" => self.table()?,
            _ => return self.0.unexpected(),
        };
        if self.0.is_at_end() { Ok(form) } else { self.0.unexpected() }
    }

    fn is_empty(&self) -> bool {
        self.0.is_at_end() || self.0.is(0, "RETURNING")
    }

    fn value(&mut self) -> Parsed<Value<'t>> {
        Ok(Value { expr: self.0.expr()?, format: self.format()? })
    }

    fn format(&mut self) -> Parsed<Option<Format<'t>>> {
        if !self.take(&["FORMAT", "JSON"]) {
            return Ok(None);
        }
        Ok(Some(Format { encoding: self.name_after("ENCODING")? }))
    }

    fn name_after(&mut self, word: &str) -> Parsed<Option<&'t Ident>> {
        self.take(&[word]).then(|| self.0.name()).transpose()
    }

    fn returning(&mut self) -> Parsed<Option<Returning<'t>>> {
        if !self.take(&["RETURNING"]) {
            return Ok(None);
        }
        Ok(Some(Returning { ty: self.0.data_type()?, format: self.format()? }))
    }

    fn member(&mut self) -> Parsed<(&'t Expr, Value<'t>)> {
        let key = self.0.expr()?;
        if !self.take(&["VALUE"]) {
            self.expect(&[":"])?;
        }
        Ok((key, self.value()?))
    }

    fn array(&mut self) -> Parsed<Form<'t>> {
        let Some(query) = self.0.query()? else {
            return Ok(Form::Array(self.list(Self::value)?, self.array_options()?));
        };
        let (format, returning) = (self.format()?, self.returning()?);
        Ok(Form::ArrayQuery(query, format, returning))
    }

    fn sort_key(&mut self) -> Parsed<OrderByExpr> {
        let expr = self.0.expr()?.clone();
        let using = |operator: &str| OrderBySort::Using(ObjectName::from(vec![Ident::new(operator)]));
        let sort = self.one_of(&[
            (&["ASC"], OrderBySort::Asc),
            (&["DESC"], OrderBySort::Desc),
            (&["USING", "<"], using("<")),
            (&["USING", ">"], using(">")),
        ]);
        let nulls_first = self.one_of(&[(&["NULLS", "FIRST"], true), (&["NULLS", "LAST"], false)]);
        Ok(OrderByExpr { expr, options: OrderByOptions { sort, nulls_first }, with_fill: None })
    }

    fn nulls(&mut self) -> Option<Nulls> {
        self.one_of(&[(&["NULL", "ON", "NULL"], Nulls::Kept), (&["ABSENT", "ON", "NULL"], Nulls::Absent)])
    }

    pub(super) fn keys(&mut self) -> Keys {
        let keys = self.one_of(&[(&["WITH", "UNIQUE"], Keys::Unique), (&["WITHOUT", "UNIQUE"], Keys::Any)]);
        if keys.is_some() {
            self.take(&["KEYS"]);
        }
        keys.unwrap_or(Keys::Any)
    }

    fn options(&mut self, nulls: Nulls, keys: Keys) -> Parsed<Options<'t>> {
        Ok(Options { nulls, keys, returning: self.returning()? })
    }

    fn object_options(&mut self) -> Parsed<Options<'t>> {
        let (nulls, keys) = (self.nulls().unwrap_or(Nulls::Kept), self.keys());
        self.options(nulls, keys)
    }

    fn array_options(&mut self) -> Parsed<Options<'t>> {
        let nulls = self.nulls().unwrap_or(Nulls::Absent);
        self.options(nulls, Keys::Any)
    }

    fn context_and_path(&mut self) -> Parsed<(Value<'t>, &'t Expr)> {
        let context = self.value()?;
        self.expect(&[","])?;
        Ok((context, self.0.expr()?))
    }

    fn passing(&mut self) -> Parsed<Passing<'t>> {
        if !self.take(&["PASSING"]) {
            return Ok(vec![]);
        }
        self.list(|grammar| {
            let value = grammar.value()?;
            grammar.expect(&["AS"])?;
            Ok((value, grammar.0.label()?))
        })
    }

    fn query_function(&mut self, function: QueryFunction) -> Parsed<Form<'t>> {
        let ((context, path), passing) = (self.context_and_path()?, self.passing()?);
        let returning = if function == QueryFunction::Exists { None } else { self.returning()? };
        let layout =
            if function == QueryFunction::Query { (self.wrapper()?, self.quotes()) } else { (None, None) };
        Ok(Form::Query { context, path, passing, extraction: self.extraction(function, returning, layout)? })
    }

    fn wrapper(&mut self) -> Parsed<Option<Wrapper>> {
        let wrapper = self.one_of(&[
            (&["WITHOUT"], Wrapper::Without),
            (&["WITH", "CONDITIONAL"], Wrapper::Conditional),
            (&["WITH", "UNCONDITIONAL"], Wrapper::Unconditional),
            (&["WITH"], Wrapper::Unconditional),
        ]);
        if wrapper.is_some() {
            self.take(&["ARRAY"]);
            self.expect(&["WRAPPER"])?;
        }
        Ok(wrapper)
    }

    fn quotes(&mut self) -> Option<Quotes> {
        let quotes =
            self.one_of(&[(&["KEEP", "QUOTES"], Quotes::Keep), (&["OMIT", "QUOTES"], Quotes::Omit)])?;
        self.take(&["ON", "SCALAR", "STRING"]);
        Some(quotes)
    }

    /// Reads ON EMPTY and ON ERROR.
    fn extraction(
        &mut self,
        function: QueryFunction,
        returning: Option<Returning<'t>>,
        (wrapper, quotes): (Option<Wrapper>, Option<Quotes>),
    ) -> Parsed<Extraction<'t>> {
        let first = self.behavior()?;
        let is_on_empty = first.is_some() && function != QueryFunction::Exists && self.take(&["ON", "EMPTY"]);
        let (on_empty, on_error) = if is_on_empty { (first, self.behavior()?) } else { (None, first) };
        Ok(Extraction { function, returning, wrapper, quotes, on_empty, on_error: self.on_error(on_error)? })
    }

    /// Expects ON ERROR behind a behavior.
    fn on_error(&mut self, behavior: Option<Behavior<'t>>) -> Parsed<Option<Behavior<'t>>> {
        behavior.map(|behavior| self.expect(&["ON", "ERROR"]).map(|()| behavior)).transpose()
    }

    fn behavior(&mut self) -> Parsed<Option<Behavior<'t>>> {
        if self.take(&["DEFAULT"]) {
            return Ok(Some(Behavior::Default(self.0.expr()?)));
        }
        let keyword = self.one_of(&[
            (&["ERROR"], sql_json::Behavior::Error),
            (&["NULL"], sql_json::Behavior::Null),
            (&["TRUE"], sql_json::Behavior::True),
            (&["FALSE"], sql_json::Behavior::False),
            (&["UNKNOWN"], sql_json::Behavior::Unknown),
            (&["EMPTY", "OBJECT"], sql_json::Behavior::EmptyObject),
            (&["EMPTY", "ARRAY"], sql_json::Behavior::EmptyArray),
            (&["EMPTY"], sql_json::Behavior::EmptyArray),
        ]);
        Ok(keyword.map(Behavior::Keyword))
    }

    fn table(&mut self) -> Parsed<Form<'t>> {
        let (context, path) = self.context_and_path()?;
        let (name, passing) = (self.name_after("AS")?, self.passing()?);
        let root = TablePath { path, name, columns: self.columns()? };
        let behavior = self.behavior()?;
        Ok(Form::Table { context, passing, root, on_error: self.on_error(behavior)? })
    }

    fn columns(&mut self) -> Parsed<Vec<TableColumn<'t>>> {
        self.expect(&["COLUMNS", "("])?;
        let columns = self.list(Self::column)?;
        self.expect(&[")"])?;
        Ok(columns)
    }

    fn column(&mut self) -> Parsed<TableColumn<'t>> {
        // A column may be called `nested`.
        if self.0.is_string(1 + usize::from(self.0.is(1, "PATH"))) && self.take(&["NESTED"]) {
            self.take(&["PATH"]);
            let (path, name) = (self.0.expr()?, self.name_after("AS")?);
            return Ok(TableColumn::Nested(TablePath { path, name, columns: self.columns()? }));
        }
        let name = self.0.name()?;
        if self.take(&["FOR", "ORDINALITY"]) {
            return Ok(TableColumn::Ordinality(name));
        }
        let (ty, exists) = (self.0.data_type()?, self.take(&["EXISTS"]));
        let returning = Some(Returning { ty, format: if exists { None } else { self.format()? } });
        let path = match self.take(&["PATH"]) {
            true if !self.0.is_string(0) => return self.0.unexpected(),
            true => Some(self.0.expr()?),
            false => None,
        };
        let (function, layout) = match exists {
            true => (QueryFunction::Exists, (None, None)),
            false => (QueryFunction::Value, (self.wrapper()?, self.quotes())),
        };
        Ok(TableColumn::Extracted { name, path, extraction: self.extraction(function, returning, layout)? })
    }
}
