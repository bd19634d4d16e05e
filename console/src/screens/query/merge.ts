// The pages of a browser share the stored texts of the query tabs.

/** Removes one occurrence of each of `others`. */
function minus(texts: string[], others: string[]): string[] {
  const rest = [...others];
  return texts.filter((text) => !rest.includes(text) || !rest.splice(rest.indexOf(text), 1));
}

/**
 * Applies the changes that have turned `base` into `own` to the `stored` texts. If two pages have changed one text, both versions stay.
 */
export function merge(stored: string[], base: string[], own: string[]): string[] {
  const replacedElsewhere = minus(base, stored).filter((text) => text);
  return [...minus(own, replacedElsewhere), ...minus(stored, base).filter((text) => text)];
}
