// What a statement keeps other sessions from doing. The rules follow "Table locks of statements" in docs/using/isolation.md.

import { tokens } from './split';

/** The mildest comes first. */
const LEVELS = ['nothing', 'rows', 'briefly', 'rewrite', 'referenced', 'dependents', 'writers', 'everything'] as const;
export type Level = (typeof LEVELS)[number];

/** The first rule that matches the outline of a statement applies. */
const RULES: [RegExp, Level][] = [
  [/^(insert|update|delete) /, 'rows'],
  [/^create (unique )?index concurrently /, 'nothing'],
  [/^drop index concurrently /, 'briefly'],
  [/^alter table \S+ validate constraint /, 'nothing'],
  [/^alter table \S+ alter column \S+ type /, 'rewrite'],
  [/^alter table \S+ (add (constraint \S+ )?foreign key|(enable|disable) (replica |always )?trigger) /, 'writers'],
  [/^create (unique index|index|(or replace |constraint )?trigger) /, 'writers'],
  [/^(grant|revoke) .* on (table|sequence|all) /, 'writers'],
  [/^(alter|drop) sequence (?!.*cascade $)/, 'writers'],
  [/^restore table /, 'referenced'],
  [/^(create policy|create or replace view|drop owned) /, 'everything'],
  [/^(alter (type|domain)|drop (function|procedure|type|domain|extension|schema) .*cascade) /, 'dependents'],
  [/^(alter|drop) (role|schema|function|procedure|type|domain|extension|backup|default) /, 'nothing'],
  [/^(select|create|comment|grant|revoke|backup|restore) /, 'nothing'],
];

/** Each word is followed by a space. A qualified name is one word, and the text of names and strings is left out. */
function outline(sql: string): string {
  const words = Array.from(tokens(sql), ({ token }) => (/^(e?'|"|\$)/.test(token) ? '? ' : `${token} `));
  return words
    .join('')
    .replace(/(\? )+/g, '? ')
    .replaceAll(' . ', '.');
}

/** Whether the statement cannot run in a transaction block, or is online only outside one. */
export function runsAlone(sql: string): boolean {
  return /^(create (unique )?|drop )index concurrently /.test(outline(sql)) || blocking([sql]) === 'rewrite';
}

/** Several statements share a transaction, in which no table is rewritten online. */
export function blocking(statements: string[]): Level {
  const levels = statements.map(outline).map((text) => RULES.find(([rule]) => rule.test(text))?.[1] ?? 'everything');
  if (levels.length > 1 && levels.includes('rewrite')) return 'everything';
  return LEVELS.findLast((level) => levels.includes(level)) ?? 'nothing';
}
