// NestJS microservices, which reconnect, use confirms and consume without acknowledgements.
require("reflect-metadata");
const { Controller, Module } = require("@nestjs/common");
const { NestFactory } = require("@nestjs/core");
const { ClientProxyFactory, EventPattern, MessagePattern, Transport } = require("@nestjs/microservices");
const { lastValueFrom, timeout } = require("rxjs");
const app = require("./app");

class Handlers {
  work(job) {
    return app.work(job);
  }

  echo(number) {
    return number;
  }
}

class Application {}

// JavaScript has no syntax for TypeScript's decorators.
const methods = Object.getOwnPropertyDescriptors(Handlers.prototype);
EventPattern("work")(Handlers.prototype, "work", methods.work);
MessagePattern("echo")(Handlers.prototype, "echo", methods.echo);
Controller()(Handlers);
Module({ controllers: [Handlers] })(Application);

function transport(queue) {
  return { transport: Transport.RMQ, options: { urls: [app.url], queue } };
}

async function listen(queue) {
  const service = await NestFactory.createMicroservice(Application, transport(queue));
  await service.listen();
}

const roles = {
  worker: () => listen("jobs"),
  server: () => listen("calls"),
  publisher() {
    const client = ClientProxyFactory.create(transport("jobs"));
    return app.eachRequest((job) => lastValueFrom(client.emit("work", job)).then(() => job));
  },
  caller() {
    const client = ClientProxyFactory.create(transport("calls"));
    return app.eachRequest((number) => lastValueFrom(client.send("echo", number).pipe(timeout(app.callMillis))));
  },
};

roles[app.role]();
