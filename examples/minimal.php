<?php

// Put, get and watch with php-zmq and php-msgpack alone: php minimal.php tcp://127.0.0.1:2382
// Keys and values go out as str, which members accept since zetcd 0.3.0.

const HELLO = 1, REQ = 3, ERR = 6, WATCH = 8, CREDIT = 9, PING = 10, PONG = 11, GOAWAY = 12;
$socket = new ZMQSocket(new ZMQContext(), ZMQ::SOCKET_DEALER);
$socket->setSockOpt(ZMQ::SOCKOPT_LINGER, 0);
$socket->setSockOpt(ZMQ::SOCKOPT_RCVTIMEO, 30000); // A member pings every 2 s: silence means it is gone.
$socket->connect($argv[1]);

function send(ZMQSocket $socket, int $kind, int $requestId, ?array $body = null): void
{
    $socket->send(pack('C4JN', 0x5A, 1, $kind, 0, $requestId, 0) . ($body ? msgpack_pack($body) : ''));
}

function receive(ZMQSocket $socket): array
{
    while (ord(($frame = $socket->recv() ?: throw new RuntimeException('zetcd: no answer'))[2]) === PING) {
        send($socket, PONG, unpack('J', $frame, 4)[1]);
    }
    [$kind, $body] = [ord($frame[2]), msgpack_unpack(substr($frame, 16))];
    if ($kind === ERR || $kind === GOAWAY || ($kind === WATCH && $body[5])) { // 5: the watch is canceled
        throw new RuntimeException('zetcd: ' . json_encode($body));
    }
    return [$body, strlen($frame) - 16];
}

send($socket, HELLO, 0, [120]);
receive($socket);
send($socket, REQ, 1, [2, 'greeting', 'hello']); // PutRequest: key, value
receive($socket);
send($socket, REQ, 2, [1, 'greeting']); // RangeRequest: key
echo receive($socket)[0][2][0][4], "\n"; // kvs[0].value
send($socket, WATCH, 3, [20, 3, 'job/', 'job0']); // WatchCreateRequest: stream id, key, range end
while (true) {
    [$response, $size] = receive($socket);
    foreach ($response[9] as [$kind, $kv]) { // events
        echo ['PUT', 'DELETE'][$kind], " $kv[0]\n";
    }
    send($socket, CREDIT, 3, [23, 3, 1, $size]); // Without credit, the member stops after 1,024 responses.
}
