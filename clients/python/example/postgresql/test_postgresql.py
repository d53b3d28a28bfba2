import psycopg


def test_commit_survives_a_crash(lab):
    url = f"postgresql://test@127.0.0.1:{lab.port('app', 'db', 5432)}/postgres"
    with psycopg.connect(url) as db:
        db.execute("create table orders as select 7 as id")
    lab.kill("postgres").end()
    with psycopg.connect(url) as db:
        assert db.execute("select id from orders").fetchall() == [(7,)]
