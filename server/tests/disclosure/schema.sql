-- Every value that `reader` may not see has a marker: `m4rker` in a text, or 918273645 in a number. No definition has one.
create role reader login;
create role keeper login in role reader;
create extension pg_stat_statements;
grant create on schema public to reader;
create schema unusable authorization keeper;
set role keeper;

-- The reader has no privilege on these.
create table private (id int unique, label text primary key, amount bigint unique, n int not null check (n >= 0));
insert into private select g, 'm4' || 'rker' || g, 918273645000 + g, 1 from generate_series(1, 12) g;
create statistics private_pairs on label, amount from private;
create table parted (like private) partition by range (n, label);
create table parted_low partition of parted for values from (0, '') to (1, 'm');
create table parted_high partition of parted for values from (1, 'm') to (2, '');
insert into parted table private;

-- The reader has all privileges on this one.
create table open (like private including all);
insert into open select g, 'plain' || g, g, 1 from generate_series(1, 12) g;
grant all on open to reader;

create table secured (like private including all);
insert into secured select * from open where id <= 3 union all select * from private where id > 3;
alter table secured enable row level security;
create policy first_rows on secured using (id <= 3);
grant all on secured to reader;

create table partial (like private including all);
insert into partial table private;
grant select (id, n), update (id, n), delete on partial to reader;

-- The reader cannot name these.
create table unusable.granted as table private;
grant select on unusable.granted to reader;
create function unusable.all_rows() returns setof private language sql stable security definer as 'table private';
create function unusable.last_label() returns text language plpgsql stable security definer
    as 'begin return (select max(label) from private); end';
create view compared as select id, n from open where label > unusable.last_label();
grant all on compared to reader;

-- These lead to errors about hidden rows.
create view writable as select id, n from private;
create view routed as select id, n from parted;
create table pairs (n int, label text, unique (n, label));
create table spans (n int, label text, exclude using btree (n with =, label with =));
insert into pairs select n, label from (select min(label) as label from private) l, generate_series(1, 2) n;
insert into spans table pairs;
create table referencing (label text references partial);
insert into referencing select label from private where id = 12;
create table parent (id int primary key);
insert into parent values (1), (2);
create table child (id int primary key check (id > 0) references parent on update cascade on delete set null, label text);
create table grandchild (id int check (id < 100) references child on update cascade, label text);
insert into child select id, label from private where id = 1;
insert into grandchild table child;
grant all on writable, routed, parent to reader;
grant update (n) on pairs, spans to reader;

create function is_long(label text) returns boolean language plpgsql as $$
declare size int := length(label);
begin
    if size > 100 then return true; end if;
    return false;
end $$;
create function has_long_label(wanted int) returns boolean language plpgsql security definer as $$
declare found_label text := (select label from private where id = wanted);
begin
    return is_long(found_label);
end $$;

reset role;
alter function is_long owner to reader;
analyze;
