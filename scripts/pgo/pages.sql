-- A pgbench script: the requests of the forum's pages.
\set member random(1, 2000)
\set post random(1, 20000)
BEGIN;
SELECT set_config('forum.member', CAST(:member AS text), true);
SELECT * FROM member WHERE lower(name) = 'member ' || :member LIMIT 21;
SELECT p.*, m.name, (SELECT count(*) FROM post reply WHERE reply.parent = p.id)
FROM post p LEFT JOIN member m ON m.id = p.author WHERE p.author = :member ORDER BY p.created DESC LIMIT 10;
SELECT jsonb_agg(jsonb_build_object('id', id, 'tags', tags, 'day', to_char(created, 'YYYY-MM-DD'))) FROM post WHERE parent = :post;
SELECT id, body FROM post WHERE id IN (:post, :post + 7, :post + 90) AND EXISTS (SELECT FROM member m WHERE m.id = author);
\if :post % 10 = 0
WITH RECURSIVE thread AS (
    SELECT id, parent FROM post WHERE id = :post UNION ALL SELECT p.id, p.parent FROM post p JOIN thread t ON p.id = t.parent
) SELECT array_agg(id) FROM thread;
SELECT id, ts_rank(words, 'tomato') FROM topic WHERE words @@ plainto_tsquery('english', CAST(:member AS text));
\endif
SAVEPOINT reply;
INSERT INTO post (author, parent, body) VALUES (:member, :post, 'Thanks, that worked.') RETURNING id, created;
RELEASE SAVEPOINT reply;
UPDATE member SET preferences = preferences || jsonb_build_object('read', CAST(:post AS int)) WHERE id = :member;
INSERT INTO visit VALUES (:member, current_date, 1) ON CONFLICT (member, day) DO UPDATE SET pages = visit.pages + 1;
COMMIT;
