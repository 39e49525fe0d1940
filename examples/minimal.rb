# Put, get and watch with ffi-rzmq and msgpack alone: ruby minimal.rb tcp://127.0.0.1:2382
require 'ffi-rzmq'
require 'msgpack'

HELLO, REQ, ERR, WATCH, CREDIT, PING, PONG, GOAWAY = 1, 3, 6, 8, 9, 10, 11, 12
CONTEXT = ZMQ::Context.new
SOCKET = CONTEXT.socket(ZMQ::DEALER)
SOCKET.setsockopt(ZMQ::LINGER, 0)
SOCKET.setsockopt(ZMQ::RCVTIMEO, 30_000) # A member pings every 2 s: silence means it is gone.
SOCKET.connect(ARGV.fetch(0))
$stdout.sync = true
trap('INT', 'SYSTEM_DEFAULT')

def transmit(kind, request_id, body = nil)
  SOCKET.send_string([0x5A, 1, kind, 0, request_id, 0].pack('C4Q>N') + (body&.to_msgpack || ''))
end

def receive
  loop do
    abort "zetcd: #{ZMQ::Util.error_string}" if SOCKET.recv_string(frame = +'').negative?
    kind, request_id, packed = frame.unpack('x2CxQ>x4a*')
    next transmit(PONG, request_id) if kind == PING

    body = MessagePack.unpack(packed)
    abort "zetcd: #{body}" if [ERR, GOAWAY].include?(kind) || (kind == WATCH && body[5]) # 5: the watch is canceled
    return body, packed.bytesize
  end
end

transmit(HELLO, 0, [120])
receive
transmit(REQ, 1, [2, 'greeting', 'hello']) # PutRequest: key, value
receive
transmit(REQ, 2, [1, 'greeting']) # RangeRequest: key
puts receive[0][2][0][4] # kvs[0].value
transmit(WATCH, 3, [20, 3, 'job/', 'job0']) # WatchCreateRequest: stream id, key, range end
loop do
  response, size = receive
  response[9].each { |kind, kv| puts "#{%w[PUT DELETE][kind]} #{kv[0]}" } # events
  transmit(CREDIT, 3, [23, 3, 1, size]) # Without credit, the member stops after 1,024 responses.
end
