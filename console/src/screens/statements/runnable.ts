// The history has a parameter in place of each constant, also where the server accepts none. This turns such a text into a statement.

import { tokens } from '../../sql/split';

type Token = { token: string; from: number; to: number };

const PARAMETER = /^\$\d+$/;
/** These types can precede a constant, as in `interval '1 day'`. */
const TYPE =
  /(?:^| )((?:timestamp|time) with(?:out)? time zone|double precision|interval|date|time(?:stamp)?(?:tz)?|uuid|jsonb?|text|numeric|bytea|inet|bool(?:ean)?|bigint|int(?:eger)?)$/;
const FIELDS = /^(?:year|month|day|hour|minute|second)(?: to (?:month|hour|minute|second))?(?= |$)/;
const END_OF_LIST = /^(\)|;|having|window|order|limit|offset|fetch|for|union|intersect|except)$/;
const END_OF_ITEM = /^(,|asc|desc|nulls)$/;

const words = (some: Token[]): string => some.map(({ token }) => token).join(' ');

function withCasts(sql: string): string {
  const all = [...tokens(sql)];
  return all.reduceRight((text, { token }, at) => {
    const type = PARAMETER.test(token) && TYPE.exec(words(all.slice(Math.max(at - 4, 0), at)))?.[1];
    if (!type) return text;
    const fields = (type === 'interval' && FIELDS.exec(words(all.slice(at + 1, at + 4)))?.[0].split(' ')) || [];
    const [first, last] = [all[at - type.split(' ').length], all[at + fields.length]];
    return `${text.slice(0, first.from)}CAST(${token} AS ${[type, ...fields].join(' ')})${text.slice(last.to)}`;
  }, sql);
}

/** Returns the expressions of the list that begins at `start`. */
function items(all: Token[], start: number): Token[][] {
  const found: Token[][] = [[]];
  for (let at = start, depth = 0; at < all.length && (depth || !END_OF_LIST.test(all[at].token)); at++) {
    const { token } = all[at];
    if (!depth && END_OF_ITEM.test(token)) found.push([]);
    else found[found.length - 1].push(all[at]);
    depth += token === '(' ? 1 : token === ')' ? -1 : 0;
  }
  return found.filter((item) => item.length > 1 && item.some(({ token }) => PARAMETER.test(token)));
}

/** An expression of GROUP BY must be the same one as in the select list and in ORDER BY, so its copies get its parameters. */
function withSharedParameters(sql: string): string {
  const all = [...tokens(sql)];
  const shape = (some: Token[]): string => words(some).replace(/\$\d+/g, '$');
  const grouped = all.flatMap((_, at) => (words(all.slice(at, at + 2)) === 'group by' ? items(all, at + 2) : []));
  for (const alike of Map.groupBy(grouped, shape).values()) {
    const [{ length }, wanted] = [alike[0], shape(alike[0])];
    const copies = all
      .map((_, at) => all.slice(at, at + length))
      .filter((it) => shape(it) === wanted && !alike.some(([first]) => first === it[0]));
    copies.forEach((copy, at) => copy.forEach((it, part) => (it.token = alike[at % alike.length][part].token)));
  }
  const parameters = all.filter(({ token }) => PARAMETER.test(token));
  // The server refuses a gap among the numbers.
  const numbers = [...new Set(parameters.map(({ token }) => token))].sort(
    (a, b) => Number(a.slice(1)) - Number(b.slice(1)),
  );
  return parameters.reduceRight(
    (text, { token, from, to }) => `${text.slice(0, from)}$${numbers.indexOf(token) + 1}${text.slice(to)}`,
    sql,
  );
}

export function runnable(sql: string): string {
  return withCasts(withSharedParameters(sql));
}
