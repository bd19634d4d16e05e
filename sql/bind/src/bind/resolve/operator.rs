//! User-defined operators. They compete with the built-in ones of their name, and the winner becomes a call of its function.

use sql_catalog::catalog::{OPERATOR_KEY, OperatorDescriptor};
use sql_catalog::ir::{CastKind, Expr, ExprKind, Offset};
use sql_types::registry::Registry;
use sql_types::types::TypeRef;
use sql_types::{Oid, Result, SqlError, SqlState};

use super::Candidate;
use super::routine::Ranked;
use crate::bind::Binder;
use crate::bind::coerce::place;
use crate::bind::stored::Naming;

impl<'a> Binder<'a> {
    /// The operators that a stored definition has bound a name to.
    pub(in crate::bind) fn recorded_operators(&self, name: &str) -> Vec<&'a OperatorDescriptor> {
        let (catalog, key) = (self.catalog, format!("{OPERATOR_KEY}{name}"));
        let recorded = self.stored_objects().iter().filter(|(known, _)| *known == key);
        recorded.filter_map(|(_, oid)| catalog.operator(*oid)).collect()
    }

    /// The user-defined operators that a name may mean. Those that a definition has recorded come before all others.
    fn visible_operators(&self, name: &str) -> Result<Vec<Ranked<&'a OperatorDescriptor>>> {
        if !self.is_new() {
            return Ok(self.recorded_operators(name).into_iter().map(|operator| (0, operator)).collect());
        }
        let (schemas, symbol) = match name.rsplit_once('.') {
            Some((schema, symbol)) => {
                self.require_usage(schema)?;
                (self.schema_named(schema).into_iter().collect(), symbol)
            }
            None => (self.routine_path(), name),
        };
        let rank = |operator: &OperatorDescriptor| schemas.iter().position(|it| *it == operator.schema);
        Ok(self.catalog.operators_named(symbol).filter_map(|it| Some((rank(it)?, it))).collect())
    }

    /// The user-defined operator that a name means for one or two operands; `None`: a built-in one, or none. An operand has a
    /// base type, and perhaps a domain.
    fn resolve_user_operator(
        &self,
        name: &str,
        operands: &[(Oid, Option<Oid>)],
        at: Offset,
    ) -> Result<Option<&'a OperatorDescriptor>> {
        let mut users = self.visible_operators(name).map_err(|error| place(error, at))?;
        users.retain(|(_, operator)| operator.operands().len() == operands.len());
        if users.is_empty() {
            return Ok(None);
        }
        let bases = |operator: &OperatorDescriptor| -> Vec<Oid> {
            operator.operands().into_iter().map(|ty| self.base_type(TypeRef::of(ty)).oid).collect()
        };
        let is_over_domain = |operator: &OperatorDescriptor| operator.operands() != bases(operator);
        let declared =
            super::with_unknown_as_other(operands.iter().map(|(ty, domain)| domain.unwrap_or(*ty)).collect());
        users.sort_by_key(|(rank, _)| *rank);
        if let Some((_, exact)) = users.iter().find(|(_, it)| is_over_domain(it) && it.operands() == declared)
        {
            return Ok(Some(exact));
        }
        let user = |(rank, it): Ranked<&'a OperatorDescriptor>| {
            let candidate = Candidate { row: Some(it), args: bases(it), variadic: 0, defaulted: 0 };
            (if is_over_domain(it) { usize::MAX } else { rank }, candidate)
        };
        let path = if self.is_new() { self.routine_path() } else { vec![] };
        let builtin = self.builtin_operators(name, operands.len()).into_iter().map(|it| {
            let schema = self.catalog.schema_by_extension(it.row.oid).unwrap_or(Oid::PG_CATALOG);
            (path.iter().position(|own| *own == schema).unwrap_or(1), it.of(|_| None))
        });
        let mut ranked: Vec<_> = builtin.chain(users.into_iter().map(user)).collect();
        ranked.sort_by_key(|(rank, _)| *rank);
        let mut candidates: Vec<Candidate<Option<&OperatorDescriptor>>> = vec![];
        for (_, one) in ranked {
            if candidates.iter().all(|earlier| earlier.args != one.args) {
                candidates.push(one);
            }
        }
        let types: Vec<Oid> = operands.iter().map(|(ty, _)| *ty).collect();
        self.choose_operator(name, &types, candidates, at)
    }

    pub(in crate::bind) fn user_operator(
        &self,
        name: &str,
        operands: &[&Expr],
        at: Offset,
    ) -> Result<Option<&'a OperatorDescriptor>> {
        if !self.catalog.has_operators() {
            return Ok(None);
        }
        let operands: Vec<_> = operands.iter().map(|value| (value.ty.oid, self.domain_of(value))).collect();
        self.resolve_user_operator(name, &operands, at)
    }

    /// The call of an operator's function. `name` is the operator as it is written.
    pub(in crate::bind) fn user_operator_call(
        &mut self,
        name: &str,
        operator: &OperatorDescriptor,
        operands: Vec<Expr>,
        at: Offset,
    ) -> Result<Expr> {
        self.note_type(&format!("{OPERATOR_KEY}{name}"), operator.oid);
        let (count, start) =
            (operands.len(), operands.first().filter(|_| operands.len() == 2).and_then(|it| it.at));
        // Without a position: the text has no name of a function there.
        let call = match (self.catalog.function(operator.function), Registry::get().proc(operator.function)) {
            (Some(function), _) => self.user_call(function, operands.into_iter().map(Some), None),
            (_, Some(row)) => self.plain_call(
                Candidate { row, args: row.args.to_vec(), variadic: 0, defaulted: 0 },
                operands,
                None,
            ),
            _ => {
                let mut words: Vec<String> =
                    operator.operands().iter().map(|ty| self.type_label(*ty)).collect();
                words.insert(count - 1, name.to_owned());
                Err(SqlError::new(
                    SqlState::UNDEFINED_FUNCTION,
                    format!("operator is only a shell: {}", words.join(" ")),
                ))
            }
        };
        let mut call = call.map_err(|error| place(error, at))?;
        // Only these bindings are printed, and they inline nothing.
        if !matches!(self.names, Naming::Current | Naming::StoredExpr(_))
            && let ExprKind::Call { operator: shown, args, .. } = &mut call.kind
            && args.len() >= count
        {
            *shown = operator.oid;
        }
        Ok(call.with_at(start.or(at)))
    }

    /// `left op ANY/ALL (ARRAY[…])` with a user-defined operator, as one test for each element. `None`: it is a built-in one.
    pub(in crate::bind) fn user_operator_over_array(
        &mut self,
        name: &str,
        (left, array): (&Expr, &Expr),
        element: Oid,
        all: bool,
        at: Offset,
    ) -> Result<Option<Expr>> {
        if !self.catalog.has_operators() {
            return Ok(None);
        }
        let operands = [(left.ty.oid, self.domain_of(left)), (element, None)];
        let Some(operator) = self.resolve_user_operator(name, &operands, at)? else { return Ok(None) };
        // PostgreSQL prints the implicit cast of a list.
        let (list, cast) = match &array.kind {
            ExprKind::Cast { kind: CastKind::ArrayElements(_), arg, .. } => {
                (&**arg, Some(self.ty(element).with_typmod(array.ty.typmod)))
            }
            _ => (array, None),
        };
        let items = match &list.kind {
            ExprKind::Array { items, nested: false, .. }
                if !items.is_empty() && !crate::bind::may_change(left) =>
            {
                items
            }
            _ => {
                return Err(place(
                    SqlError::not_built("a user-defined operator with ANY or ALL of this array"),
                    at,
                ));
            }
        };
        self.budget.add_copies(left, items.len() - 1)?;
        let mut tests = vec![];
        for item in items {
            let item = match cast {
                Some(ty) => self.cast(item.clone(), ty)?,
                None => item.clone(),
            };
            let test = self.user_operator_call(name, operator, vec![left.clone(), item], at)?;
            tests.push(self.boolean(test, "op ANY/ALL (array)")?);
        }
        Ok(Some(crate::bind::membership::join(tests, all)))
    }
}
