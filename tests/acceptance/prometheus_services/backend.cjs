// A shop without metrics, for a proxy to forward to. It also holds a WebSocket open until the client leaves. Its argument is its port.
const crypto = require("node:crypto");
const http = require("node:http");

// RFC 6455, section 1.3.
const WEBSOCKET_GUID = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";

function respond(request, response) {
  setTimeout(() => response.writeHead(Number(request.headers.status)).end(), Number(request.headers["sleep-ms"]));
}

function upgrade(request, socket) {
  const accept = crypto.hash("sha1", request.headers["sec-websocket-key"] + WEBSOCKET_GUID, "base64");
  socket.write(`HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Accept: ${accept}\r\n\r\n`);
  socket.on("end", () => socket.end()).resume();
}

http.createServer(respond).on("upgrade", upgrade).listen(Number(process.argv[2]), "127.0.0.1");
