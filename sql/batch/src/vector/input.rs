//! The arguments of a call over columns, and loops over them that the compiler can unroll: no branch for nulls,
//! constants or errors inside.

use crate::size::BATCH_BYTES;
use datafusion::arrow::array::{
    Array, ArrayRef, ArrowPrimitiveType, AsArray, BinaryViewArray, BooleanArray, PrimitiveArray,
    StringViewArray, StringViewBuilder,
};
use datafusion::arrow::buffer::{BooleanBuffer, NullBuffer};
use datafusion::arrow::datatypes::{
    ArrowNativeType, DataType, Float32Type, Float64Type, Int16Type, Int32Type, Int64Type, UInt32Type,
};
use jiff::tz::TimeZone;
use sql_catalog::cancel::CancelToken;
use sql_types::Oid;
use sql_types::types::locale::{Ctype, Locale};
use std::borrow::Cow;
use std::sync::Arc;

/// Bytes that the long texts of a result are gathered in.
const TEXT_BLOCK: u32 = 64 << 10;

/// An argument: a column, or an array of one value that represents all rows.
pub(super) struct Arg {
    pub(super) array: ArrayRef,
    pub(super) constant: bool,
}

impl Arg {
    pub(super) fn row(&self, row: usize) -> usize {
        if self.constant { 0 } else { row }
    }
}

/// A number as columns hold it.
pub(crate) trait Lane: ArrowNativeType {
    type Arrow: ArrowPrimitiveType<Native = Self>;

    /// Rounds to a float, and cuts to an integer.
    fn of_integer(value: i64) -> Self;

    fn of_single(value: f32) -> Self;
}

macro_rules! lanes {
    ($($native:ty: $arrow:ty),*) => {$(
        impl Lane for $native {
            type Arrow = $arrow;

            fn of_integer(value: i64) -> Self {
                value as Self
            }

            fn of_single(value: f32) -> Self {
                value as Self
            }
        }
    )*};
}

lanes!(i16: Int16Type, i32: Int32Type, i64: Int64Type, f32: Float32Type, f64: Float64Type);

/// One call over a batch. No constant is null.
pub(super) struct Input<'a> {
    pub(super) args: &'a [Arg],
    pub(super) rows: usize,
    /// Rows for which an argument is null. Their values are arbitrary.
    pub(super) nulls: Option<NullBuffer>,
    /// The session's.
    pub(super) zone: &'a TimeZone,
    /// The database's locale for letters and their cases.
    pub(super) letters: Locale<'a>,
    pub(super) cancel: &'a CancelToken,
}

impl<'a> Input<'a> {
    pub(super) fn new(
        args: &'a [Arg],
        rows: usize,
        (zone, letters): (&'a TimeZone, Locale<'a>),
        cancel: &'a CancelToken,
    ) -> Input<'a> {
        let columns = args.iter().filter(|arg| !arg.constant);
        let nulls = columns.fold(None, |all, arg| NullBuffer::union(all.as_ref(), arg.array.nulls()));
        Input { args, rows, nulls, zone, letters, cancel }
    }

    pub(super) fn is_null(&self, row: usize) -> bool {
        self.nulls.as_ref().is_some_and(|nulls| nulls.is_null(row))
    }

    /// An argument that has a value for each row.
    pub(super) fn column(&self, at: usize) -> Option<&'a ArrayRef> {
        self.args.get(at).map(|arg| &arg.array).filter(|array| array.len() == self.rows)
    }

    fn constant(&self, at: usize) -> Option<&'a ArrayRef> {
        self.args.get(at).filter(|arg| arg.constant).map(|arg| &arg.array)
    }

    pub(super) fn texts(&self, at: usize) -> Option<&'a StringViewArray> {
        self.column(at)?.as_string_view_opt()
    }

    pub(super) fn constant_text(&self, at: usize) -> Option<&'a str> {
        Some(self.constant(at)?.as_string_view_opt()?.value(0))
    }

    pub(super) fn bytes(&self, at: usize) -> Option<&'a BinaryViewArray> {
        self.column(at)?.as_binary_view_opt()
    }

    pub(super) fn constant_bytes(&self, at: usize) -> Option<&'a [u8]> {
        Some(self.constant(at)?.as_binary_view_opt()?.value(0))
    }

    pub(super) fn constant_integer(&self, at: usize) -> Option<i32> {
        Some(self.constant(at)?.as_primitive_opt::<Int32Type>()?.value(0))
    }

    /// The cases of the collation that an argument names, if it is the database's and maps single characters.
    pub(super) fn constant_ctype(&self, at: usize) -> Option<Ctype> {
        let collation = Oid(self.constant(at)?.as_primitive_opt::<UInt32Type>()?.value(0));
        self.letters.simple_ctype().filter(|_| collation == Oid::DEFAULT_COLLATION)
    }

    /// The numbers of a result.
    pub(super) fn numbers<R: Lane>(&self, values: Vec<R>) -> ArrayRef {
        Arc::new(PrimitiveArray::<R::Arrow>::new(values.into(), self.nulls.clone()))
    }

    /// What `compute` makes of each row's operands, and `fill` where it makes nothing of a null's.
    pub(super) fn each<A, R: Copy>(
        &self,
        operands: impl Iterator<Item = A> + Clone,
        fill: R,
        compute: impl Fn(A) -> Option<R>,
    ) -> Option<Vec<R>> {
        let mut failed = false;
        let result = |operand| {
            let value = compute(operand);
            failed |= value.is_none();
            value.unwrap_or(fill)
        };
        let values: Vec<R> = operands.clone().map(result).collect();
        let fails = |(row, operand)| !self.is_null(row) && compute(operand).is_none();
        (!failed || !operands.enumerate().any(fails)).then_some(values)
    }

    /// A function of the numbers in argument `at`, widened to `A`.
    pub(super) fn unary<A: Lane, R: Lane>(
        &self,
        at: usize,
        compute: impl Fn(A) -> Option<R>,
    ) -> Option<ArrayRef> {
        let values = widened::<A>(self.column(at)?)?;
        Some(self.numbers(self.each(values.iter().copied(), R::default(), compute)?))
    }

    /// A function of two numbers, both widened to the result's type.
    pub(super) fn binary<T: Lane>(&self, compute: impl Fn(T, T) -> Option<T>) -> Option<ArrayRef> {
        let ((a, b), fill) = (self.two::<T>()?, T::default());
        let values = match (&a[..], &b[..]) {
            (a, &[b]) => self.each(a.iter(), fill, |a| compute(*a, b)),
            (&[a], b) => self.each(b.iter(), fill, |b| compute(a, *b)),
            (a, b) => self.each(a.iter().zip(b), fill, |(a, b)| compute(*a, *b)),
        };
        Some(self.numbers(values?))
    }

    /// A predicate over two numbers, both widened to `T`.
    pub(super) fn comparison<T: Lane>(&self, test: impl Fn(T, T) -> bool) -> Option<ArrayRef> {
        let (a, b) = self.two::<T>()?;
        Some(match (&a[..], &b[..]) {
            (a, &[b]) => self.booleans(|row| test(a[row], b)),
            (&[a], b) => self.booleans(|row| test(a, b[row])),
            (a, b) => self.booleans(|row| test(a[row], b[row])),
        })
    }

    fn two<T: Lane>(&self) -> Option<(Cow<'a, [T]>, Cow<'a, [T]>)> {
        let [a, b] = self.args else { return None };
        widened(&a.array).zip(widened(&b.array))
    }

    /// The results of a test that cannot fail.
    pub(super) fn booleans(&self, test: impl FnMut(usize) -> bool) -> ArrayRef {
        Arc::new(BooleanArray::new(BooleanBuffer::collect_bool(self.rows, test), self.nulls.clone()))
    }

    /// The results of a test that is evaluated on rows without nulls.
    pub(super) fn tested(&self, mut test: impl FnMut(usize) -> Option<bool>) -> Option<ArrayRef> {
        let mut failed = false;
        let values = self.booleans(|row| {
            let result = if failed || self.is_null(row) { Some(false) } else { test(row) };
            failed |= result.is_none();
            result == Some(true)
        });
        (!failed).then_some(values)
    }

    /// The texts that `write` appends, one for each row without nulls. Too many bytes are left to the scalar kernel, which
    /// asks for fewer rows.
    pub(super) fn built(
        &self,
        mut write: impl FnMut(usize, &mut StringViewBuilder) -> Option<()>,
    ) -> Option<ArrayRef> {
        let mut builder = StringViewBuilder::with_capacity(self.rows).with_fixed_block_size(TEXT_BLOCK);
        for row in 0..self.rows {
            if (row.is_power_of_two() || row.is_multiple_of(64)) && builder.allocated_size() > 4 * BATCH_BYTES
            {
                return None;
            }
            match self.is_null(row) {
                true => builder.append_null(),
                false => write(row, &mut builder)?,
            }
        }
        Some(Arc::new(builder.finish()))
    }

    /// A part of each text of the first argument.
    pub(super) fn parts(&self, cut: impl Fn(&'a str) -> Option<&'a str>) -> Option<ArrayRef> {
        let texts = self.texts(0)?;
        self.built(|row, builder| cut(texts.value(row)).map(|part| builder.append_value(part)))
    }

    /// What `write` makes of each text of the first argument, in a buffer that it gets empty.
    pub(super) fn rewritten(
        &self,
        mut write: impl FnMut(&str, &mut String) -> Option<()>,
    ) -> Option<ArrayRef> {
        let (texts, mut out) = (self.texts(0)?, String::new());
        self.built(|row, builder| {
            out.clear();
            write(texts.value(row), &mut out).map(|()| builder.append_value(&out))
        })
    }
}

/// The numbers of an array, as those of a type that is at least as wide.
pub(crate) fn widened<T: Lane>(array: &ArrayRef) -> Option<Cow<'_, [T]>> {
    fn of<A: Lane, T>(array: &ArrayRef, convert: impl Fn(A) -> T) -> Vec<T> {
        array.as_primitive::<A::Arrow>().values().iter().map(|value| convert(*value)).collect()
    }
    if let Some(same) = array.as_primitive_opt::<T::Arrow>() {
        return Some(Cow::Borrowed(&same.values()[..]));
    }
    Some(Cow::Owned(match array.data_type() {
        DataType::Int16 => of(array, |value: i16| T::of_integer(value.into())),
        DataType::Int32 => of(array, |value: i32| T::of_integer(value.into())),
        DataType::Int64 => of(array, T::of_integer),
        DataType::Float32 => of(array, T::of_single),
        _ => return None,
    }))
}
