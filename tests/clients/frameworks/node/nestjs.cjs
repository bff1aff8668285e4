// The shop with NestJS. The contract is in tests/data/spans/frameworks/README.md.
const { setTimeout: sleep } = require("node:timers/promises");
const { Controller, Get, HttpCode, Post } = require("@nestjs/common");
const { NestFactory } = require("@nestjs/core");
const { queryStock } = require("./stock.cjs");

class ShopController {
  item() {
    return sleep(20);
  }

  slow() {
    return sleep(400);
  }

  order() {
    return sleep(60);
  }

  async crash() {
    await sleep(40);
    throw new Error("out of order");
  }

  stock() {
    return queryStock();
  }
}

// Calling the decorators saves a TypeScript build.
function decorate(method, ...decorators) {
  const { prototype } = ShopController;
  Reflect.decorate(decorators, prototype, method, Object.getOwnPropertyDescriptor(prototype, method));
}

decorate("item", Get("items/:slug"));
decorate("slow", Get("slow"));
decorate("order", Post("orders"), HttpCode(500));
decorate("crash", Get("crash"));
decorate("stock", Get("stock"));
Controller()(ShopController);

function ShopModule() {}

NestFactory.create({ module: ShopModule, controllers: [ShopController] }).then((app) => app.listen(Number(process.env.PORT), "127.0.0.1"));
