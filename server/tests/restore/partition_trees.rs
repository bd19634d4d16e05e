//! Partitions and tables that inherit, restored and copied.

use super::{BackupDir, Session, Site};

const PARTITION_TREES: &str = "
    create type hue as enum ('red', 'blue');
    create function decade(n int) returns int language sql immutable as 'select n / 10';
    create function shout() returns trigger language plpgsql as 'begin new.note := upper(new.note); return new; end';
    create table maker (id int primary key); insert into maker values (1), (2);
    create table pot (n int check (n > 0), hue hue, maker int references maker, note text) partition by list (decade(n));
    create table pot_0 partition of pot for values in (0) partition by list (hue);
    create table pot_red partition of pot_0 for values in ('red');
    create table pot_rest partition of pot_0 default;
    create table pot_1 (note text, maker int, hue hue, n int, constraint pot_n_check check (n > 0));
    alter table pot attach partition pot_1 for values in (1);
    create index on pot (note);
    create trigger shout before insert on pot for each row execute function shout();
    insert into pot values (1, 'red', 1, 'a'), (2, 'blue', 1, 'b'), (11, 'red', 2, 'c');
    create table cup (n int) partition by list (n); create table cup_1 partition of cup for values in (1);
    create index half on only cup (n);
    create table tool (name text check (name <> '')); create table saw (teeth int) inherits (tool);
    insert into tool values ('axe'); insert into saw values ('jig', 9)";

/// `pot` under a name, with partitions whose names begin with it.
async fn works_as_pot(db: &Session, pot: &str) {
    db.run(&format!("insert into {pot} values (3, 'red', 2, 'd'); update {pot} set n = 12 where note = 'B'"))
        .await;
    assert_eq!(
        db.rows(&format!("select tableoid::regclass, n, note from {pot} order by n")).await,
        format!("{pot}_red|1|A {pot}_red|3|D {pot}_1|11|C {pot}_1|12|B")
    );
    db.rejects(&format!("insert into {pot}_1 (n, maker) values (13, 9)"), "23503").await;
    // The parts of each go with it.
    db.run(&format!(
        "drop index {pot}_note_idx; drop trigger shout on {pot}; alter table {pot} drop constraint pot_maker_fkey;
         insert into {pot} values (4, 'red', 9, 'e')"
    ))
    .await;
    assert_eq!(db.rows(&format!("select note from {pot}_red where n = 4")).await, "e");
    assert_eq!(db.rows(&format!("select count(*) from pg_indexes where tablename like '{pot}%'")).await, "0");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_brings_its_partitions_and_a_partition_is_restored_detached() {
    let ((site, db), backup_dir) = (Site::start().await, BackupDir::new());
    db.run(PARTITION_TREES).await;
    db.run(&format!("backup cluster to {backup_dir}")).await;
    db.run(&format!("restore table pot as jar from {backup_dir}")).await;
    works_as_pot(&db, "jar").await;
    assert_eq!(db.rows("select count(*) from pot").await, "3");

    db.run(&format!("restore table pot_1 as lone from {backup_dir}")).await;
    db.run("insert into lone (n, note) values (99, 'f'); alter table lone drop column hue").await;
    assert_eq!(db.rows("select n, note from lone order by n").await, "11|C 99|F");
    db.rejects("insert into lone (n, maker) values (1, 9)", "23503").await;
    db.run("drop index lone_note_idx; alter table lone drop constraint pot_maker_fkey").await;
    db.run(&format!("restore table pot_0 as low from {backup_dir}")).await;
    assert_eq!(db.rows("select n, pg_partition_root(tableoid) from low order by n").await, "1|low 2|low");

    db.run("delete from pot where maker = 2; drop table jar, lone; delete from maker where id = 2").await;
    let notices = db.run(&format!("restore table pot as urn from {backup_dir}")).await;
    assert_eq!(notices, ["foreign key \"pot_maker_fkey\" comes back as NOT VALID"]);
    db.rejects("alter table urn validate constraint pot_maker_fkey", "23503").await;
    db.rejects("insert into urn (n, maker) values (5, 2)", "23503").await;
    db.run("delete from urn where maker = 2; alter table urn validate constraint pot_maker_fkey").await;
    assert_eq!(db.rows("select count(*) from pg_constraint where not convalidated").await, "0");

    db.run(&format!("restore table saw as old_saw from {backup_dir}")).await;
    db.run("alter table old_saw drop constraint tool_name_check").await;
    let notices = db.run(&format!("restore table tool as old_tool from {backup_dir}")).await;
    assert_eq!(notices, ["objects that depended on the table are not restored"]);
    assert_eq!(db.rows("select * from old_saw").await, "jig|9");
    assert_eq!(db.rows("select * from old_tool").await, "axe");
    assert_eq!(db.rows("select * from tool order by 1").await, "axe jig");
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn copies_of_a_database_have_its_partition_trees() {
    let ((site, db), backup_dir) = (Site::start().await, BackupDir::new());
    db.run(PARTITION_TREES).await;
    db.run("create database copied template postgres").await;
    db.run(&format!("backup database postgres to {backup_dir}")).await;
    // In another cluster roles have the OIDs of some of the objects.
    let (elsewhere, there) = Site::start().await;
    for n in 0..60 {
        there.run(&format!("create role taken_{n}")).await;
    }
    there.run(&format!("restore database postgres as restored from {backup_dir}")).await;
    for copy in [site.session("copied").await, elsewhere.session("restored").await] {
        works_as_pot(&copy, "pot").await;
        copy.run("create index rest on cup_1 (n); alter index half attach partition rest").await;
        assert_eq!(
            copy.rows("select tableoid::regclass, name from tool order by 2").await,
            "tool|axe saw|jig"
        );
    }
    site.stop().await;
    elsewhere.stop().await;
}
