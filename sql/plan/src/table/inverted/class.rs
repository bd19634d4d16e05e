//! Operator classes: the terms of a value, and the terms that an operator requests.

use sql_catalog::catalog::CatalogSnapshot;
use sql_catalog::catalog::keys::{GIST_TRGM_OPS, element_of, has_key, is_indexable_range, plain_kind_of};
use sql_functions::args::{array, bytes, text};
use sql_functions::trigram;
use sql_types::types::locale::Ctype;
use sql_types::types::textsearch::{Vector, query};
use sql_types::types::{Datum, TypeRef, hstore, jsonb, jsonpath};
use sql_types::{Oid, Result, SqlError};

use super::term::{Hashed, Tag, Term, Terms, of_key, of_lexeme};
use super::{Search, bounding_box, json, json_path, label_path, range, words};
use crate::table::push_value;

/// The classes that are not the default one of their type.
const JSONB_PATH_OPS: Oid = Oid(10_091);
const GIN_TRGM_OPS: Oid = Oid(15_854);
const GIN_INT_OPS: Oid = Oid(16_008);

/// Terms of an operand that are worth looking up.
const MAX_SEARCH_TERMS: usize = 4096;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Class {
    /// `jsonb_ops`.
    Document,
    /// `jsonb_path_ops`.
    Paths,
    /// Of an array, with the type of its elements.
    Elements(Oid),
    Lexemes,
    Trigrams(Ctype),
    /// `hstore`: its keys, and each with its value.
    Pairs,
    /// Of `btree_gin` and `btree_gist`: the value itself, which has this type.
    Whole(Oid),
    /// Of a range, multirange or network.
    Ranges,
    /// Of a shape or cube, which has this type.
    BoundingBox(Oid),
    /// Of an `ltree`.
    LabelPath,
}

/// A test of an indexed value against an operand.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operator {
    Contains,
    IsWithin,
    Overlaps,
    Equals,
    HasKey,
    HasAnyKey,
    HasAllKeys,
    Matches,
    /// `@?` and `@@` of jsonb.
    PathExists,
    PathMatches,
    Like,
    Regex {
        ignore_case: bool,
    },
    /// Its bounding box overlaps that of the operand, which has this type.
    Intersects(Oid),
    /// With the setting that says how alike.
    Alike(&'static str),
}

/// Which argument of a function the indexed value is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Left,
    Right,
}

impl Class {
    /// By the operator class of an index column and its type, which may have changed since. `None`: it has no terms.
    pub(super) fn of(class: Oid, ty: Oid, catalog: &CatalogSnapshot) -> Option<Class> {
        match (class, ty) {
            (Oid::NONE, Oid::JSONB) => Some(Class::Document),
            (JSONB_PATH_OPS, Oid::JSONB) => Some(Class::Paths),
            (Oid::NONE, Oid::TSVECTOR) => Some(Class::Lexemes),
            (Oid::NONE, Oid::HSTORE) => Some(Class::Pairs),
            (GIN_TRGM_OPS, Oid::TEXT | Oid::VARCHAR) => Some(Class::Trigrams(catalog.locale().ctype())),
            (Oid::NONE, _) if plain_kind_of(ty, catalog).is_some() => Some(Class::Whole(ty)),
            (Oid::NONE | GIN_INT_OPS, _) => {
                let element = catalog.base_type(TypeRef::of(element_of(ty, catalog)?)).oid;
                has_key(element, catalog).then_some(Class::Elements(element))
            }
            _ => None,
        }
    }

    /// As `of`, for GiST and SP-GiST.
    pub(super) fn of_gist(class: Oid, ty: Oid, catalog: &CatalogSnapshot) -> Option<Class> {
        match ty {
            _ if class == GIST_TRGM_OPS => Class::of(GIN_TRGM_OPS, ty, catalog),
            Oid::TSVECTOR | Oid::HSTORE | Oid::INT4_ARRAY => Class::of(Oid::NONE, ty, catalog),
            Oid::INET | Oid::CIDR => Some(Class::Ranges),
            Oid::LTREE => Some(Class::LabelPath),
            Oid::POINT | Oid::BOX | Oid::CIRCLE | Oid::POLYGON => Some(Class::BoundingBox(ty)),
            Oid::CUBE | Oid::EARTH => Some(Class::BoundingBox(Oid::CUBE)),
            _ if is_indexable_range(ty) => Some(Class::Ranges),
            _ => Class::of(class, ty, catalog).filter(|class| matches!(class, Class::Whole(_))),
        }
    }

    /// What a function checks, by its internal name; `None`: the terms of this class cannot serve it.
    pub fn operator(self, function: &str, side: Side) -> Option<Operator> {
        use Class::{Document, Elements, Lexemes, Pairs, Paths, Trigrams};
        use Side::{Left, Right};
        Some(match (self, function, side) {
            (Class::Ranges, ..) => return range::operator(function, side),
            (Class::BoundingBox(_), ..) => return bounding_box::operator(function, side),
            (Class::LabelPath, ..) => return label_path::operator(function, side),
            (Document | Paths, "jsonb_contains", Left)
            | (Document | Paths, "jsonb_contained", Right)
            | (Pairs, "hstore_contains", Left)
            | (Pairs, "hstore_contained", Right)
            | (Elements(_), "arraycontains" | "_int_contains", Left)
            | (Elements(_), "arraycontained" | "_int_contained", Right) => Operator::Contains,
            (Elements(_), "arraycontained" | "_int_contained", Left)
            | (Elements(_), "arraycontains" | "_int_contains", Right) => Operator::IsWithin,
            (Elements(_), "arrayoverlap" | "_int_overlap", _) => Operator::Overlaps,
            (Elements(_), "array_eq", _) => Operator::Equals,
            (Document, "jsonb_exists", Left) | (Pairs, "hstore_exists", Left) => Operator::HasKey,
            (Document, "jsonb_exists_any", Left) | (Pairs, "hstore_exists_any", Left) => Operator::HasAnyKey,
            (Document, "jsonb_exists_all", Left) | (Pairs, "hstore_exists_all", Left) => Operator::HasAllKeys,
            (Document | Paths, "jsonb_path_exists_opr", Left) => Operator::PathExists,
            (Document | Paths, "jsonb_path_match_opr", Left) => Operator::PathMatches,
            (Lexemes, "ts_match_vq", Left) | (Lexemes, "ts_match_qv", Right) => Operator::Matches,
            (Trigrams(_), "textlike" | "texticlike", Left) => Operator::Like,
            (Trigrams(_), "textregexeq", Left) => Operator::Regex { ignore_case: false },
            (Trigrams(_), "texticregexeq", Left) => Operator::Regex { ignore_case: true },
            (Trigrams(_), "similarity_op", _) => Operator::Alike(trigram::SIMILARITY),
            (Trigrams(_), "word_similarity_op", Right)
            | (Trigrams(_), "word_similarity_commutator_op", Left) => Operator::Alike(trigram::WORD),
            (Trigrams(_), "strict_word_similarity_op", Right)
            | (Trigrams(_), "strict_word_similarity_commutator_op", Left) => Operator::Alike(trigram::STRICT),
            _ => return None,
        })
    }

    /// A null has none: no operator is true of it.
    pub(super) fn add_terms(self, value: &Datum, terms: &mut Terms) -> Result<()> {
        if value.is_null() {
            return Ok(());
        }
        match self {
            Class::Document | Class::Paths => {
                let document = jsonb::decode(bytes(value)?);
                json::scalars(&document, &mut |term| terms.add(term));
                if self == Class::Document {
                    json::keys(&document, &mut |term| terms.add(term));
                }
            }
            Class::Elements(element) => {
                let array = array(value)?;
                if array.items.is_empty() {
                    terms.add(Term::new());
                }
                for item in array.items.iter().filter(|item| !item.is_null()) {
                    terms.add(of_value(item, element)?);
                }
            }
            Class::Lexemes => Vector::of(value)?.0.iter().for_each(|it| terms.add(of_lexeme(&it.word))),
            Class::Trigrams(ctype) => {
                trigram::different(text(value)?, ctype).iter().for_each(|it| terms.add(Term::from(it)));
            }
            Class::Pairs => {
                for pair in hstore::pairs(value) {
                    terms.add(of_key(pair.0));
                    terms.add(of_pair(pair));
                }
            }
            Class::Whole(ty) => terms.add(of_value(value, ty)?),
            Class::Ranges => terms.add(range::term_of(value)?),
            Class::BoundingBox(ty) => terms.add(bounding_box::term_of(ty, value)?),
            Class::LabelPath => terms.add(label_path::term_of(text(value)?)),
        }
        Ok(())
    }

    /// The terms that a column has where an operator is true. `threshold`: the value of a setting of `Operator::Alike`.
    pub fn search(
        self,
        column: u8,
        operator: Operator,
        operand: &Datum,
        threshold: &dyn Fn(&str) -> f64,
    ) -> Result<Search> {
        if operand.is_null() {
            return Ok(Search::nothing());
        }
        let mut terms = Terms::at_most(MAX_SEARCH_TERMS);
        match (operator, self) {
            (_, Class::Ranges) => return range::search(column, operator, operand),
            (_, Class::LabelPath) => return Ok(label_path::search(column, operator, text(operand)?)),
            (Operator::Intersects(ty), Class::BoundingBox(indexed)) => {
                return bounding_box::search(column, indexed, ty, operand);
            }
            (Operator::Matches, _) => {
                let query = query::of(operand)?;
                return Ok(query.map_or_else(Search::nothing, |query| words::matching(column, &query)));
            }
            (Operator::PathExists, _) => {
                return Ok(json_path::of_items(
                    column,
                    &jsonpath::Path::parse(text(operand)?)?.root,
                    None,
                    None,
                ));
            }
            (Operator::PathMatches, _) => {
                return Ok(json_path::of_predicate(
                    column,
                    &jsonpath::Path::parse(text(operand)?)?.root,
                    None,
                ));
            }
            (Operator::Like, Class::Trigrams(ctype)) => {
                return Ok(words::like(column, ctype, text(operand)?));
            }
            (Operator::Regex { ignore_case }, Class::Trigrams(ctype)) => {
                return Ok(words::regex(column, ctype, text(operand)?, ignore_case));
            }
            (Operator::Alike(setting), Class::Trigrams(ctype)) => {
                return Ok(words::alike(column, ctype, text(operand)?, threshold(setting)));
            }
            (Operator::HasKey, _) => terms.add(of_key(text(operand)?)),
            (Operator::HasAnyKey | Operator::HasAllKeys, _) => {
                for key in array(operand)?.items.iter().filter(|key| !key.is_null()) {
                    terms.add(of_key(text(key)?));
                }
            }
            (Operator::Contains, Class::Document | Class::Paths) => {
                self.add_contained(operand, &mut terms)?
            }
            (Operator::Contains, Class::Pairs) => {
                hstore::pairs(operand).into_iter().for_each(|pair| terms.add(of_pair(pair)));
            }
            (Operator::Contains | Operator::Overlaps, Class::Elements(_)) => {
                // The term of the empty array says nothing of what contains it.
                if !array(operand)?.items.is_empty() {
                    self.add_terms(operand, &mut terms)?;
                }
            }
            (Operator::IsWithin, Class::Elements(_)) => {
                terms.add(Term::new());
                self.add_terms(operand, &mut terms)?;
            }
            (Operator::Equals, _) => self.add_terms(operand, &mut terms)?,
            _ => return Err(SqlError::internal("an operator of another class")),
        }
        let Some(terms) = terms.finish() else { return Ok(Search::Everything) };
        let terms = terms.into_iter().map(|term| Search::Term(column, term));
        Ok(match operator {
            Operator::HasAnyKey | Operator::Overlaps | Operator::IsWithin => Search::any(terms),
            _ => Search::all(terms),
        })
    }

    /// Whether the `search` of `Class::Lexemes` holds only for the rows that match an operand.
    pub fn matches_exactly(operand: &Datum) -> Result<bool> {
        Ok(operand.is_null() || query::of(operand)?.is_none_or(|query| words::is_exact(&query)))
    }

    /// Terms of the documents that contain one. Its keys are far more common than its scalars: they serve without those.
    fn add_contained(self, operand: &Datum, terms: &mut Terms) -> Result<()> {
        let (document, mut has_scalars) = (jsonb::decode(bytes(operand)?), false);
        json::scalars(&document, &mut |term| {
            has_scalars = true;
            terms.add(term);
        });
        if !has_scalars && self == Class::Document {
            json::keys(&document, &mut |term| terms.add(term));
        }
        Ok(())
    }
}

/// Equal values have one term, also integers of different sizes.
fn of_value(value: &Datum, ty: Oid) -> Result<Term> {
    let hashed = |bytes: &[u8]| Hashed::EMPTY.and(Tag::Value, bytes).term();
    Ok(match value {
        Datum::Int2(number) => hashed(&i64::from(*number).to_be_bytes()),
        Datum::Int4(number) => hashed(&i64::from(*number).to_be_bytes()),
        Datum::Int8(number) => hashed(&number.to_be_bytes()),
        value => {
            let mut key = vec![];
            push_value(value, ty, &mut key)?;
            hashed(&key)
        }
    })
}

fn of_pair((key, value): hstore::Pair<&str>) -> Term {
    let key = Hashed::EMPTY.and(Tag::Member, key.as_bytes());
    value.map_or(key.and(Tag::Null, &[]), |value| key.and(Tag::Text, value.as_bytes())).term()
}
