"""The shop with FastAPI and SQLAlchemy. The contract is in tests/data/spans/frameworks/README.md."""

import os
import time

from fastapi import FastAPI, Response
from sqlalchemy import create_engine, text

app = FastAPI()
engine = create_engine(f"mysql+pymysql://root@127.0.0.1:{os.environ['DATABASE_PORT']}/shop")


@app.get("/items/{slug}")
def item(slug: str) -> None:
    time.sleep(0.02)


@app.get("/slow")
def slow() -> None:
    time.sleep(0.4)


@app.post("/orders")
def order() -> Response:
    time.sleep(0.06)
    return Response(status_code=500)


@app.get("/crash")
def crash() -> None:
    time.sleep(0.04)
    raise RuntimeError("out of order")


@app.get("/stock")
def stock() -> None:
    with engine.connect() as connection:
        connection.execute(text("SELECT SLEEP(0.05) FROM stock WHERE slug = :slug"), {"slug": "apple"})
