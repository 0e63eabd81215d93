/** For `describe.skipIf(kafkaMissing)`: true if test/servers/setup.ts found no Kafka. */
export const kafkaMissing = (process.env['HOLDFAST_KAFKA_SERVER_MISSING'] ?? '') !== '';
