// The statements that create and change an enum, a composite type, a domain or a range.

import { clauses, identifier, literal, qualified, type Optional } from '../../../sql/quote';
import { rename } from './rename';

/** A label of an enum, an attribute with its type, or a domain's constraint with its definition. */
export interface Member {
  /** Its name in the catalog, unless it is new. */
  stored?: string;
  name: string;
  sql: string;
}

export interface UserType extends Record<'schema' | 'name' | 'kind' | 'base' | 'default', string> {
  required: boolean;
  members: Member[];
}

const attribute = ({ name, sql }: Member): string => `${identifier(name)} ${sql}`;
const constraint = ({ name, sql }: Member): string => clauses(name && `CONSTRAINT ${identifier(name)}`, sql);

function added({ kind, members }: UserType): Member[] {
  return members.filter((it) => it.stored === undefined && (kind === 'domain' ? it.sql : it.name));
}

export function createType(type: UserType): string {
  const [create, members] = [`CREATE TYPE ${qualified(type)} AS`, added(type)];
  if (type.kind === 'enum') return `${create} ENUM (${members.map(({ name }) => literal(name)).join(', ')})`;
  if (type.kind === 'composite') return `${create} (${members.map(attribute).join(', ')})`;
  if (type.kind === 'range') return `${create} RANGE (subtype = ${type.base})`;
  return clauses(
    `CREATE DOMAIN ${qualified(type)} AS ${type.base}`,
    type.default && `DEFAULT ${type.default}`,
    type.required && 'NOT NULL',
    ...members.map(constraint),
  );
}

function changeMember(kind: string, old: Member, member?: Member): Optional[] {
  if (kind === 'enum')
    return [member && member.name !== old.name && `RENAME VALUE ${literal(old.name)} TO ${literal(member.name)}`];
  const subject = `${kind === 'domain' ? 'CONSTRAINT' : 'ATTRIBUTE'} ${identifier(old.name)}`;
  if (!member) return [`DROP ${subject}`];
  if (kind === 'domain' && member.sql !== old.sql) return [`DROP ${subject}`, `ADD ${constraint(member)}`];
  return [
    member.sql !== old.sql && `ALTER ${subject} TYPE ${member.sql}`,
    member.name !== old.name && `RENAME ${subject} TO ${identifier(member.name)}`,
  ];
}

function addMember(kind: string, member: Member): string {
  if (kind === 'enum') return `ADD VALUE ${literal(member.name)}`;
  return kind === 'domain' ? `ADD ${constraint(member)}` : `ADD ATTRIBUTE ${attribute(member)}`;
}

export function alterType(old: UserType, type: UserType): Optional[] {
  const noun = type.kind === 'domain' ? 'DOMAIN' : 'TYPE';
  const actions = [
    ...old.members.flatMap((it) =>
      changeMember(
        type.kind,
        it,
        type.members.find(({ stored }) => stored === it.name),
      ),
    ),
    ...added(type).map((it) => addMember(type.kind, it)),
    type.default !== old.default && (type.default ? `SET DEFAULT ${type.default}` : 'DROP DEFAULT'),
    type.required !== old.required && `${type.required ? 'SET' : 'DROP'} NOT NULL`,
  ];
  return [
    ...actions.map((action) => action && `ALTER ${noun} ${qualified(old)} ${action}`),
    ...rename(noun, old, type),
  ];
}
