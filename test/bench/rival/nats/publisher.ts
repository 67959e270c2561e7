// The client of sdk/js/test/appends-application.bench.ts with NATS JetStream.
import { jetstream, jetstreamManager } from "@nats-io/jetstream"
import { connect } from "@nats-io/transport-node"
import type { Appender } from "../../../../sdk/js/test/appends-application.bench.ts"

export async function open(folder: string): Promise<Appender> {
  const connection = await connect({ servers: process.env.NATS_URL })
  const [client, manager] = [jetstream(connection, { timeout: 60_000 }), await jetstreamManager(connection)]
  await manager.streams.add({ name: folder, subjects: [`${folder}.*`] })
  return {
    append: (stream, message, msgID) => client.publish(`${folder}.${stream}`, JSON.stringify(message), { msgID }),
    count: async () => (await manager.streams.info(folder)).state.messages,
  }
}
