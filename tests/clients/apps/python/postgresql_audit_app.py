"""PostgreSQL-Audit: statement triggers with transition tables, a jsonb operator and an exclusion constraint."""

import sqlalchemy as sa
from postgresql_audit import VersioningManager
from sqlalchemy import orm
from support import equal, url

Base = orm.declarative_base()
manager = VersioningManager()
manager.init(Base)


class Article(Base):
    __tablename__ = "article"
    __versioned__ = {"exclude": ["views"]}
    id = sa.Column(sa.Integer, primary_key=True)
    title = sa.Column(sa.Text)
    views = sa.Column(sa.Integer, default=0)


orm.configure_mappers()
engine = sa.create_engine(url("postgresql+psycopg2"))
Activity = manager.activity_cls
with engine.begin() as connection:
    connection.execute(sa.text("CREATE EXTENSION btree_gist"))
    for model in (manager.transaction_cls, Activity, Article):
        model.__table__.create(connection)

with orm.Session(engine) as session:
    manager.values = {"actor_id": "7"}
    article = Article(title="draft")
    session.add(article)
    session.commit()
    article.title = "final"
    session.commit()
    article.views = 1
    session.commit()
    session.delete(article)
    session.commit()

    log = session.query(Activity).order_by(Activity.id).all()
    equal(
        [(entry.verb, entry.changed_data) for entry in log],
        [("insert", {"id": 1, "title": "draft"}), ("update", {"title": "final"}), ("delete", {})],
    )
    equal(log[1].transaction.actor_id, "7")
    equal(session.query(Activity).filter(Activity.data["title"].astext == "final").count(), 2)
