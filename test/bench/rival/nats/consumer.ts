// The consumer of sdk/js/test/consumer.bench.ts with NATS JetStream.
import { AckPolicy, jetstream, jetstreamManager } from "@nats-io/jetstream"
import { connect } from "@nats-io/transport-node"
import type { Consume, Order } from "../../../../sdk/js/test/consumer.bench.ts"

export const consume: Consume = async (url, handle, done) => {
  const connection = await connect({ servers: url })
  const manager = await jetstreamManager(connection)
  await manager.consumers.add("orders0", { durable_name: "bench", ack_policy: AckPolicy.Explicit })
  const consumer = await jetstream(connection).consumers.get("orders0", "bench")
  for await (const message of await consumer.consume({ max_messages: 1000 })) {
    await handle(message.json<Order>())
    if (done.aborted) {
      await message.ackAck()
      break
    }
    message.ack()
  }
  await connection.close()
}
