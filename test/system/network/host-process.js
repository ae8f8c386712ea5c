/**
 * The process that keeps the namespaces of one host alive, until its test ends. A socket stays in the namespace that created it,
 * so this process exchanges sockets with the test. The test then needs no route into the network.
 */
import { createSocket } from 'node:dgram';
import { connect, createServer } from 'node:net';
import { pipeline } from 'node:stream';

const commands = {
  tcp({ id, port }) {
    const server = createServer().listen(port, '0.0.0.0', () => process.send(id, server, () => server.close()));
  },
  udp({ id, port }) {
    const socket = createSocket('udp4').bind(port, () => process.send(id, socket, () => socket.close()));
  },
  expose({ id, port }, server) {
    server.on('connection', (outside) => pipeline(outside, connect(port, '127.0.0.1'), outside, () => undefined));
    process.send(id);
  },
};

process.on('message', (message, handle) => commands[message.command](message, handle));
process.on('disconnect', () => process.exit());
process.send('ready');
