use super::operators::{Filter, Json, Key, Update, array, check, encode, object};
use serde::Serialize;

/// Makes filters, updates and keys for a path, such as `customer.id`.
pub fn field(path: &str) -> Field<'_> {
    Field(path)
}

/// Each method has the meaning of MongoDB's operator.
#[derive(Clone, Copy, Debug)]
pub struct Field<'a>(&'a str);

impl Field<'_> {
    /// Matches the value, or an array with it. A null also matches a missing field.
    pub fn eq(self, value: impl Serialize) -> Filter {
        self.filter("$eq", encode(value))
    }

    /// The opposite of [`Field::eq`].
    pub fn ne(self, value: impl Serialize) -> Filter {
        self.filter("$ne", encode(value))
    }

    /// Matches greater values of the same type.
    pub fn gt(self, value: impl Serialize) -> Filter {
        self.filter("$gt", encode(value))
    }

    /// Matches greater or equal values of the same type.
    pub fn gte(self, value: impl Serialize) -> Filter {
        self.filter("$gte", encode(value))
    }

    /// Matches smaller values of the same type.
    pub fn lt(self, value: impl Serialize) -> Filter {
        self.filter("$lt", encode(value))
    }

    /// Matches smaller or equal values of the same type.
    pub fn lte(self, value: impl Serialize) -> Filter {
        self.filter("$lte", encode(value))
    }

    /// Matches one of the values.
    pub fn is_in(self, values: impl IntoIterator<Item: Serialize>) -> Filter {
        self.filter("$in", list(values))
    }

    /// Matches none of the values.
    pub fn nin(self, values: impl IntoIterator<Item: Serialize>) -> Filter {
        self.filter("$nin", list(values))
    }

    /// Matches an array with all of the values.
    pub fn all(self, values: impl IntoIterator<Item: Serialize>) -> Filter {
        // $all would take an element with $elemMatch as an operator.
        let each = values.into_iter().map(|value| self.eq(value));
        Filter::combine("$and", each).unwrap_or_else(|| self.is_in([(); 0]))
    }

    /// Tests whether the field is present.
    pub fn exists(self, exists: bool) -> Filter {
        self.filter("$exists", encode(exists))
    }

    /// Matches values of a type, such as `"string"`.
    pub fn has_type(self, name: &str) -> Filter {
        self.filter("$type", encode(name))
    }

    /// Matches strings. The options are letters, such as `"i"`.
    pub fn regex(self, pattern: &str, options: &str) -> Filter {
        self.condition(object([("$regex", encode(pattern)), ("$options", encode(options))]))
    }

    /// Matches an array of that length.
    pub fn size(self, length: usize) -> Filter {
        self.filter("$size", encode(length))
    }

    /// Matches numbers with that remainder.
    pub fn modulo(self, divisor: i64, remainder: i64) -> Filter {
        self.filter("$mod", encode([divisor, remainder]))
    }

    /// Matches an array with an object that matches.
    pub fn elem_match(self, filter: Filter) -> Filter {
        self.filter("$elemMatch", filter.0)
    }

    /// Sets the field.
    pub fn set(self, value: impl Serialize) -> Update {
        self.update("$set", encode(value))
    }

    /// Sets the field if an upsert inserts.
    pub fn set_on_insert(self, value: impl Serialize) -> Update {
        self.update("$setOnInsert", encode(value))
    }

    /// Removes the field.
    pub fn unset(self) -> Update {
        self.update("$unset", encode(true))
    }

    /// Adds a number.
    pub fn inc(self, amount: impl Serialize) -> Update {
        self.update("$inc", encode(amount))
    }

    /// Multiplies by a number.
    #[expect(clippy::should_implement_trait, reason = "it is the operator's name")]
    pub fn mul(self, factor: impl Serialize) -> Update {
        self.update("$mul", encode(factor))
    }

    /// Sets the field if the value is smaller.
    pub fn min(self, value: impl Serialize) -> Update {
        self.update("$min", encode(value))
    }

    /// Sets the field if the value is greater.
    pub fn max(self, value: impl Serialize) -> Update {
        self.update("$max", encode(value))
    }

    /// Moves the field.
    pub fn rename(self, to: &str) -> Update {
        self.update("$rename", check(to).and(encode(to)))
    }

    /// Appends to an array.
    pub fn push(self, values: impl IntoIterator<Item: Serialize>) -> Update {
        self.update("$push", object([("$each", list(values))]))
    }

    /// Appends the values that an array lacks.
    pub fn add_to_set(self, values: impl IntoIterator<Item: Serialize>) -> Update {
        self.update("$addToSet", object([("$each", list(values))]))
    }

    /// Removes an array's elements that equal the value.
    pub fn pull(self, value: impl Serialize) -> Update {
        self.update("$pull", object([("$eq", encode(value))]))
    }

    /// Removes an array's objects that match.
    pub fn pull_where(self, filter: Filter) -> Update {
        self.update("$pull", filter.0)
    }

    /// Removes an array's first element.
    pub fn pop_first(self) -> Update {
        self.update("$pop", encode(-1))
    }

    /// Removes an array's last element.
    pub fn pop_last(self) -> Update {
        self.update("$pop", encode(1))
    }

    /// Sets the field to the server's time, as a [`Date`](super::Date).
    pub fn current_date(self) -> Update {
        self.update("$currentDate", encode(true))
    }

    /// Updates the element that the filter has matched (`$`). Paths start at the element, which itself is `field("")`.
    pub fn update_matched(self, update: Update) -> Update {
        update.within(self.0, "$")
    }

    /// As [`Field::update_matched`], for all elements (`$[]`).
    pub fn update_each(self, update: Update) -> Update {
        update.within(self.0, "$[]")
    }

    /// As [`Field::update_matched`], for the elements that match (`$[name]`). In the filter, the element is the field `name`.
    pub fn update_where(self, name: &str, filter: Filter, update: Update) -> Update {
        update.within(self.0, &format!("$[{name}]")).and(Update::new("$arrayFilters", name, filter.0))
    }

    /// An ascending key.
    pub fn asc(self) -> Key {
        Key { path: self.0.to_owned(), direction: 1 }
    }

    /// A descending key.
    pub fn desc(self) -> Key {
        Key { path: self.0.to_owned(), direction: -1 }
    }

    fn filter(self, operator: &str, operand: Json) -> Filter {
        self.condition(object([(operator, operand)]))
    }

    fn condition(self, condition: Json) -> Filter {
        Filter(object([(self.0, check(self.0).and(condition))]))
    }

    fn update(self, operator: &str, operand: Json) -> Update {
        Update::new(operator, self.0, check(self.0).and(operand))
    }
}

fn list(values: impl IntoIterator<Item: Serialize>) -> Json {
    array(values.into_iter().map(encode))
}
