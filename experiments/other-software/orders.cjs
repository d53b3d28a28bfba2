// An Express service that uses Redis and RabbitMQ.
//
//     node orders.cjs REDIS_HOST RABBITMQ_HOST

const amqp = require("amqplib");
const express = require("express");
const { createClient } = require("redis");

async function main(redisHost, brokerHost) {
  const redis = await createClient({ url: `redis://${redisHost}` }).connect();
  const broker = await amqp.connect(`amqp://${brokerHost}`);
  const channel = await broker.createChannel();
  await channel.assertQueue("orders");

  const app = express();
  app.get("/order", async (_request, response) => {
    const session = await redis.get("session");
    const number = await redis.incr("orders");
    const prices = await Promise.all(["tea", "cup", "pot"].map((item) => redis.hGet("prices", item)));
    const order = JSON.stringify({ session, number, prices });
    await redis.set(`order:${number}`, order);
    await redis.expire(`order:${number}`, 60);
    // Without publisher confirms, the request does not wait for the broker.
    channel.sendToQueue("orders", Buffer.from(order));
    response.json({ number });
  });
  app.listen(3000);
}

main(...process.argv.slice(2));
