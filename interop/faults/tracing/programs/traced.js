const { OTLPTraceExporter } = require('@opentelemetry/exporter-trace-otlp-proto')
const { BatchSpanProcessor, NodeTracerProvider } = require('@opentelemetry/sdk-trace-node')
const { AmqplibInstrumentation } = require('@opentelemetry/instrumentation-amqplib')

const provider = new NodeTracerProvider({ spanProcessors: [new BatchSpanProcessor(new OTLPTraceExporter())] })
provider.register()
new AmqplibInstrumentation().setTracerProvider(provider)
const amqp = require('amqplib') // behind its instrumentation

async function main(url, queue) {
  const connection = await amqp.connect(url)
  const channel = await connection.createConfirmChannel()
  await channel.assertQueue(queue)
  const taken = new Promise(resolve => channel.consume(queue, m => {
    channel.ack(m)
    resolve()
  }))
  channel.sendToQueue(queue, Buffer.from('one'))
  await channel.waitForConfirms()
  await taken
  await channel.close()
  await connection.close()
  await provider.shutdown()
}

main(...process.argv.slice(2)).catch(e => {
  console.error(e)
  process.exit(1)
})
