"""The shop with FastAPI. Runs the code in SETUP, which can instrument `app`, and logs each request to the file that MEASUREMENTS names."""

import asyncio
import json
import os
import sys
import time

import uvicorn
from fastapi import FastAPI, Request, Response

app = FastAPI()


@app.get("/items/{slug}")
@app.post("/orders")
async def respond(request: Request) -> Response:
    sleep_ms, status = float(request.headers["Sleep-Ms"]), int(request.headers["Status"])
    await asyncio.sleep(sleep_ms / 1000)
    route = f"{request.method} {request.scope['route'].path}"
    with open(os.environ["MEASUREMENTS"], "a") as file:
        file.write(json.dumps({"end_ms": time.time_ns() // 10**6, "route": route, "status": status, "duration_ms": sleep_ms}) + "\n")
    return Response(status_code=status)


exec(os.environ.get("SETUP", ""))
uvicorn.run(app, host="127.0.0.1", port=int(sys.argv[1]))
