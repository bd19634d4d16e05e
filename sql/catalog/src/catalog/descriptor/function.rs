//! User-defined functions.

use super::{AclItem, StoredQuery, UserAggregate};
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;
use sql_syntax::words::FunctionLanguage;
use sql_types::Oid;
use sql_types::types::{RowField, RowShape, TypeRef};
use std::borrow::Cow;

/// A user-defined function.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FunctionDescriptor {
    pub oid: Oid,
    pub database: Oid,
    pub name: String,
    /// CREATE PROCEDURE: only CALL runs it.
    #[serde(default)]
    pub is_procedure: bool,
    pub schema: Oid,
    pub owner: Oid,
    /// The input arguments: IN and INOUT.
    pub args: Vec<FunctionArg>,
    /// The last argument is an array, of which a call gives the elements.
    #[serde(default)]
    pub variadic: bool,
    /// `void` and `trigger` among them; `record` for several columns.
    pub returns: TypeRef,
    /// SETOF and TABLE: any number of rows.
    #[serde(default)]
    pub returns_set: bool,
    /// The columns of its result that have names: those declared OUT and INOUT, or those of TABLE.
    #[serde(default)]
    pub columns: Vec<FunctionColumn>,
    pub language: FunctionLanguage,
    /// Empty beside `unquoted`.
    pub body: String,
    /// Of `LANGUAGE internal`: the built-in function that the body calls, which is shown in its place.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub symbol: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unquoted: Option<UnquotedBody>,
    #[serde(default)]
    pub strict: bool,
    /// PostgreSQL's code: i, s or v.
    pub volatility: char,
    /// SECURITY DEFINER: the body runs as the owner.
    #[serde(default)]
    pub for_owner: bool,
    /// What settings are while the body runs.
    #[serde(default)]
    pub settings: Vec<(String, String)>,
    #[serde(default)]
    pub leakproof: bool,
    /// PostgreSQL's code; `None`: unsafe.
    #[serde(default)]
    pub parallel: Option<char>,
    #[serde(default)]
    pub cost: Option<f32>,
    #[serde(default)]
    pub rows: Option<f32>,
    /// Extensions that it depends on: dropping one drops the function.
    #[serde(default)]
    pub depends_on: Vec<Oid>,
    /// The extension that owns it and drops it.
    #[serde(default)]
    pub extension: Option<Oid>,
    /// The range or multirange type that it constructs and is dropped with.
    #[serde(default)]
    pub constructor_of: Option<Oid>,
    #[serde(default)]
    pub aggregate: Option<UserAggregate>,
    #[serde(default)]
    pub acl: Option<Vec<AclItem>>,
    #[serde(default)]
    pub comment: Option<String>,
}

/// A body of the SQL standard. As in a view, its names mean what they meant when it was created.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct UnquotedBody {
    /// It is `RETURN expression`, and not `BEGIN ATOMIC`.
    pub is_return: bool,
    pub queries: Vec<StoredQuery>,
}

impl FunctionDescriptor {
    /// Those of an unquoted body.
    pub fn stored_queries(&self) -> &[StoredQuery] {
        self.unquoted.as_ref().map_or(&[], |body| &body.queries)
    }

    /// `pg_proc.prosrc`.
    pub fn written_body(&self) -> &str {
        self.symbol.as_ref().unwrap_or(&self.body)
    }

    /// The text of the body, of either kind.
    pub fn source(&self) -> Cow<'_, str> {
        match &self.unquoted {
            Some(body) => {
                body.queries.iter().map(|query| &query.text[..]).collect::<Vec<_>>().join(";").into()
            }
            None => Cow::Borrowed(&self.body),
        }
    }

    /// PostgreSQL's code: f, p or a.
    pub fn kind(&self) -> char {
        match (&self.aggregate, self.is_procedure) {
            (Some(_), _) => 'a',
            (None, true) => 'p',
            (None, false) => 'f',
        }
    }

    /// The types that it depends on.
    pub fn types(&self) -> impl Iterator<Item = Oid> {
        let states = self.aggregate.iter().flat_map(UserAggregate::modes).map(|mode| mode.state);
        let declared = self.args.iter().map(|arg| arg.ty).chain(self.columns.iter().map(|column| column.ty));
        declared.chain([self.returns]).map(|ty| ty.oid).chain(states)
    }

    /// Whether the body runs with a different session state than its caller.
    pub fn has_own_session(&self) -> bool {
        self.for_owner || !self.settings.is_empty()
    }

    /// The declared cost of a call.
    pub fn cost(&self) -> f32 {
        self.cost.unwrap_or(Self::USUAL_COST)
    }

    /// How many rows the planner expects of a call; 0: it returns no set.
    pub fn rows(&self) -> f32 {
        if self.returns_set { self.rows.unwrap_or(Self::USUAL_ROWS) } else { 0.0 }
    }

    pub const USUAL_COST: f32 = 100.0;
    pub const USUAL_ROWS: f32 = 1000.0;

    /// The signature that distinguishes overloads.
    pub fn arg_types(&self) -> Vec<Oid> {
        self.args.iter().map(|arg| arg.ty.oid).collect()
    }

    /// The shape of its results, when they are rows of columns that it declares itself.
    pub fn row(&self, base_type: impl Fn(TypeRef) -> TypeRef) -> Option<RowShape> {
        if self.columns.len() < 2 {
            return None;
        }
        let field = |(number, column): (i16, &FunctionColumn)| RowField {
            number,
            ty: column.ty,
            base: base_type(column.ty),
        };
        Some(RowShape {
            fields: (1..).zip(&self.columns).map(field).collect(),
            names: self.columns.iter().map(|column| SmolStr::from(&column.name)).collect(),
            slots: self.columns.len(),
        })
    }

    /// Everything that the declaration lists, in its order: PostgreSQL's code of the mode, the name, the type, and the argument
    /// where a call gives one.
    pub fn parameters(&self) -> Vec<(char, &str, TypeRef, Option<&FunctionArg>)> {
        let mut all = vec![];
        let mut columns = self.columns.iter().peekable();
        for (at, arg) in self.args.iter().enumerate() {
            while let Some(column) = columns.next_if(|c| c.mode != 'b' && c.behind <= at) {
                all.push((column.mode, &*column.name, column.ty, None));
            }
            let both = columns.next_if(|c| c.mode == 'b' && c.behind == at).is_some();
            let mode = match both {
                true => 'b',
                false if self.variadic && at + 1 == self.args.len() => 'v',
                false => 'i',
            };
            all.push((mode, &*arg.name, arg.ty, Some(arg)));
        }
        all.extend(columns.map(|c| (c.mode, &*c.name, c.ty, None)));
        all
    }
}

/// A named column of a function's result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FunctionColumn {
    pub name: String,
    pub ty: TypeRef,
    /// PostgreSQL's code: o for OUT, b for INOUT, t for TABLE.
    pub mode: char,
    /// How many arguments of a call are declared before it.
    pub behind: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FunctionArg {
    /// Empty: only `$n` names it.
    pub name: String,
    pub ty: TypeRef,
    /// SQL text.
    #[serde(default)]
    pub default: Option<String>,
}
