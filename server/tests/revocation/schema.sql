-- The objects that `rights.txt` names. The role `holder` begins with none of the rights that it gives.
create role holder;
create role staff;
create role lender;
create schema own authorization holder;
revoke all on database postgres from public;

create table account (id int primary key, balance int);
insert into account values (1, 100);
analyze account;
create table parted (id int) partition by list (id);
create table part partition of parted default;
insert into parted values (1);
create materialized view summary as table account;
create table ledger as select 1 as amount;
grant all on ledger to staff;
create table deed as select 1 as id;
create schema vault;
create table vault.shelf as select 1 as id;
create sequence counter;
create type mood as enum ('calm');
revoke usage on type mood from public;
create foreign data wrapper wrapper;
create server remote foreign data wrapper wrapper;
select lo_from_bytea(4711, 'text');

create view invoked with (security_invoker) as table account;
create view switched with (security_invoker) as table account;
create view lent as table account;
alter view lent owner to lender;

create function invoked_count() returns bigint language plpgsql as 'begin return (select count(*) from account); end';
create function switched_count() returns bigint language sql as 'select count(*) from account';
create function lent_count() returns bigint security definer language sql as 'select count(*) from account';
alter function lent_count owner to lender;
create function definer_count() returns bigint security definer language sql as 'select count(*) from account';
create function pay() returns void security definer language sql as 'update account set balance = 0';
create procedure settle() security definer language sql as 'delete from account';
revoke execute on routine definer_count, pay, settle from public;

create function ceiling_of_rows() returns int language plpgsql as 'begin return 1; end';
create table secured as select generate_series(1, 2) as id;
alter table secured enable row level security;
create policy low on secured using (id <= ceiling_of_rows());
create table forced as select 1 as id;
alter table forced enable row level security, owner to holder;

create function refuse() returns trigger language plpgsql as 'begin raise insufficient_privilege; end';
create function refuse_ddl() returns event_trigger language plpgsql as 'begin raise insufficient_privilege; end';
create function review() returns trigger language plpgsql as 'begin return new; end';
create table journal (id int);
create trigger review before insert on journal for each row execute function review();
create table entrance (id int);
create table closed (id int);
create trigger refuse before insert on closed execute function refuse();

grant select on vault.shelf, invoked, switched, lent to holder;
grant select, insert on secured, journal, entrance to holder;

-- Runs a use as soon as no other session holds the advisory lock 1.
create function attempt(use text, has_result bool) returns text language plpgsql as $$
declare
    result text;
begin
    perform pg_advisory_xact_lock_shared(1);
    if has_result then execute use into result; else execute use; end if;
    return result;
end $$;
