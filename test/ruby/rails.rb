# frozen_string_literal: true

# Sends the same requests as the Ruby client and the Rails gem, with the standard library only. Usage:
#   ruby rails.rb FOLLOWER_URL ALL_URLS KEY HEX_SECRET
# ALL_URLS is separated by commas. When the script prints the line "producing", the test must kill a node other
# than the follower, and then write a line to the standard input. The last line of the output is JSON. A failed
# check raises an error.
require "base64"
require "json"
require "net/http"
require "openssl"
require "securerandom"
require "uri"

FOLLOWER, ALL, KEY, HEX_SECRET = ARGV
SECRET = [HEX_SECRET].pack("H*")
URLS = ALL.split(",")
RETRY_FOR = 120
RETRIED = [429, 500, 502, 503, 504].freeze
AWAY = [Errno::ECONNREFUSED, Errno::ECONNRESET, Errno::EPIPE, EOFError, IOError, Net::OpenTimeout, Net::ReadTimeout].freeze
$stdout.sync = true

def want(what, got, expected)
  raise "#{what}: got #{got.inspect}, want #{expected.inspect}" unless expected === got
end

# A persistent connection.
class Conn
  attr_reader :retries

  def initialize(*urls)
    @uris = urls.map { |u| URI(u) }
    @retries = 0
  end

  def once(verb, path, body: nil, headers: {})
    @http ||= Net::HTTP.new(@uris.first.host, @uris.first.port).tap do |h|
      h.open_timeout = 2
      h.read_timeout = 20
      h.max_retries = 0 # otherwise Net::HTTP repeats some requests
      h.start
    end
    req = Net::HTTP.const_get(verb.capitalize).new("/v1/stream/#{path}")
    { "Authorization" => "Bearer #{KEY}" }.merge(headers).each { |k, v| v.nil? ? req.delete(k) : req[k] = v }
    req.body = body if body
    @http.request(req)
  rescue *AWAY
    close
    raise
  end

  # Repeats a request after status 429 or 5xx and after connection errors, with the next node.
  def ask(verb, path, **args)
    give_up = Process.clock_gettime(Process::CLOCK_MONOTONIC) + RETRY_FOR
    loop do
      late = Process.clock_gettime(Process::CLOCK_MONOTONIC) > give_up
      begin
        res = once(verb, path, **args)
        return res if !RETRIED.include?(res.code.to_i) || late
        raise "503 without Retry-After" if res.code == "503" && res["retry-after"].nil?
      rescue *AWAY
        raise if late
      end
      @retries += 1
      close
      @uris.rotate!
      sleep 0.05
    end
  end

  def close
    @http&.finish if @http&.started?
  rescue IOError
    nil
  ensure
    @http = nil
  end
end

def next_offset(res)
  want("Stream-Next-Offset of #{res.code}", res["stream-next-offset"], String)
  res["stream-next-offset"]
end

JSON_TYPE = { "Content-Type" => "application/json" }.freeze

# Creates a token like ActiveSupport::MessageVerifier, with an expiry.
def token(stream, permissions)
  inner = Base64.strict_encode64(JSON.generate(stream: stream, permissions: permissions))
  payload = Base64.strict_encode64(JSON.generate(_rails: { message: inner, exp: (Time.now.utc + 3600).strftime("%Y-%m-%dT%H:%M:%S.%LZ"), pur: nil }))
  "#{payload}--#{OpenSSL::HMAC.hexdigest("SHA256", SECRET, payload)}"
end

# Creates the same streams from many processes at the same time.
def provisioning(unique)
  names = (1..15).map { |i| "gid://app-#{unique}/Room/#{i}/messages" }
  pipes = (0...12).map do |i|
    from, to = IO.pipe
    fork do
      from.close
      conn = Conn.new(URLS[i % URLS.size])
      codes = names.map do |name|
        res = conn.ask("put", name, headers: JSON_TYPE)
        next_offset(res)
        res.code
      end
      to.write(JSON.generate(codes))
      to.close
      exit!(0)
    end
    to.close
    from
  end
  all = pipes.map { |from| JSON.parse(from.read) }
  Process.waitall.each { |_, status| want("a process", status.success?, true) }
  names.each_index { |i| want("statuses of #{names[i]}", all.map { |codes| codes[i] }.tally.sort, [["200", 11], ["201", 1]]) }
  all.flatten.size
end

# Appends arrays, which the server stores as single messages, and reads them in several steps.
def batches(unique)
  name = "gid://app-#{unique}/Room/batches"
  conn = Conn.new(FOLLOWER)
  want("create", conn.ask("put", name, headers: JSON_TYPE).code, "201")
  sent = []
  (1..30).each do |n|
    batch = (1..n).map { |i| { "n" => n, "i" => i, "text" => "ü" * i } }
    res = conn.ask("post", name, body: JSON.generate(batch), headers: JSON_TYPE)
    want("batch", res.code, "204")
    next_offset(res)
    sent.concat(batch)
  end
  got = []
  offset = "-1"
  loop do
    res = conn.ask("get", "#{name}?offset=#{offset}")
    want("read", res.code, "200")
    got.concat(JSON.parse(res.body.force_encoding("UTF-8")))
    offset = next_offset(res)
    break if res["stream-up-to-date"] == "true"
  end
  want("equal messages", got == sent, true)
  want("an empty array", conn.ask("post", name, body: "[]", headers: JSON_TYPE).code, "400")
  want("close", conn.ask("post", name, headers: { "Stream-Closed" => "true" }).code, "204")
  res = conn.ask("post", name, body: "[1]", headers: JSON_TYPE)
  want("append to a closed stream", [res.code, res["stream-closed"]], %w[409 true])
  sent.size
end

# Reads a stream with SSE until the block returns true. It continues at the last offset when the connection ends
# or the node is unavailable. It returns the messages and the number of reconnects.
def events(urls, name, tok)
  offset = "-1"
  reconnects = -1
  cursor = nil
  seen = []
  give_up = Time.now + RETRY_FOR
  catch(:enough) do
    loop do
      raise "no result from the live read" if Time.now > give_up
      reconnects += 1
      uri = URI(urls[reconnects % urls.size])
      begin
        Net::HTTP.start(uri.host, uri.port, open_timeout: 2, read_timeout: 300) do |http|
          query = "offset=#{offset}&live=sse&token=#{tok}" # the gem does not escape the token either
          query += "&cursor=#{cursor}" if cursor
          http.request(Net::HTTP::Get.new("/v1/stream/#{name}?#{query}", "Accept" => "text/event-stream")) do |res|
            if RETRIED.include?(res.code.to_i)
              sleep 0.05
              next
            end
            want("SSE", [res.code, res["content-type"], res["content-encoding"]], ["200", "text/event-stream", nil])
            buffer = +""
            pending = []
            res.read_body do |piece|
              buffer << piece
              while (event = buffer.slice!(/\A.*?\n\n/m))
                lines = event.lines(chomp: true).reject { |l| l.start_with?(":", "id:", "retry:") || l.empty? }
                next if lines.empty?
                kind = lines.first.delete_prefix("event: ")
                data = lines.drop(1).map { |l| l.sub(/\Adata: ?/, "") }.join("\n").force_encoding("UTF-8")
                case kind
                when "data" then pending.concat(JSON.parse(data))
                when "control"
                  control = JSON.parse(data)
                  offset = control.fetch("streamNextOffset")
                  cursor = control["streamCursor"]
                  seen.concat(pending) # data without a following control event is read again
                  pending = []
                  throw :enough if yield seen, control
                else raise "event #{kind.inspect}"
                end
              end
            end
          end
        end
      rescue *AWAY
        sleep 0.05
      end
    end
  end
  [seen, reconnects]
end

# Checks the permissions of tokens in URLs, which an application creates for browsers.
def signed_urls(unique)
  name = "gid://app-#{unique}/Room/signed"
  other = "gid://app-#{unique}/Room/other"
  conn = Conn.new(FOLLOWER)
  [name, other].each { |n| want("create", conn.ask("put", n, headers: JSON_TYPE).code, "201") }
  sent = (1..25).map { |i| { "i" => i } }
  writer = Thread.new { sent.each { |m| Conn.new(FOLLOWER).tap { |c| want("append", c.ask("post", name, body: JSON.generate(m), headers: JSON_TYPE).code, "204") }.close } }
  seen, = events([FOLLOWER], name, token(name, %w[read])) { |list, _| list.size >= sent.size }
  writer.join
  want("live messages", seen, sent)
  none = { "Authorization" => nil }
  read, both = token(name, %w[read]), token(name, %w[read write])
  checks = {
    "no token" => ["get", "#{name}?offset=-1", nil, "401"],
    "a token for another stream" => ["get", "#{other}?offset=-1&token=#{read}", nil, "403"],
    "a forged token" => ["get", "#{name}?offset=-1&token=#{read.sub(/.\z/) { |c| c == "0" ? "1" : "0" }}", nil, "401"],
    "a read token that reads" => ["get", "#{name}?offset=-1&token=#{read}", nil, "200"],
    "a read token that appends" => ["post", "#{name}?token=#{read}", "[1]", "403"],
    "a write token that appends" => ["post", "#{name}?token=#{both}", "[1]", "204"],
    "a write token that deletes" => ["delete", "#{name}?token=#{both}", nil, "403"],
    "a write token that creates" => ["put", "#{name}?token=#{both}", nil, "403"],
  }
  checks.each do |what, (verb, path, body, code)|
    want(what, conn.once(verb, path, body: body, headers: none.merge(JSON_TYPE)).code, code)
  end
  checks.size
end

# Appends with idempotent producers while the leader is killed, and reads the stream live. The stream must contain
# each acknowledged message once and in order.
def producers(unique, count)
  name = "gid://app-#{unique}/Room/produced"
  want("create", Conn.new(FOLLOWER).ask("put", name, headers: JSON_TYPE).code, "201")
  total = 4 * count
  tail = Thread.new { events(URLS, name, token(name, %w[read])) { |list, _| list.size >= total } }
  acknowledged = Queue.new
  killed = Thread.new { $stdin.gets }
  others = URLS - [FOLLOWER]
  writers = (0...4).map do |w|
    Thread.new do
      # Two writers use the follower, the others use one other node each. One of these nodes is killed.
      conn = w < 2 ? Conn.new(FOLLOWER) : Conn.new(*others.rotate(w))
      repeats = 0
      count.times do |seq|
        headers = JSON_TYPE.merge("Producer-Id" => "w#{w}", "Producer-Epoch" => "0", "Producer-Seq" => seq.to_s)
        res = conn.ask("post", name, body: JSON.generate({ w: w, n: seq }), headers: headers)
        want("append #{w}/#{seq}", res.code, /\A20[04]\z/)
        repeats += 1 if res.code == "204" # the message was written before
        next_offset(res)
        acknowledged << 1
        killed.join if seq == count * 2 / 3
        sleep 0.005
      end
      [conn.retries, repeats]
    end
  end
  30.times { acknowledged.pop }
  puts "producing"
  outcome = writers.map(&:value)
  want("retries of the writers that used the killed node", outcome.drop(2).sum(&:first), 1..)
  seen, reconnects = tail.value
  (0...4).each { |w| want("messages of producer #{w}", seen.select { |m| m["w"] == w }.map { |m| m["n"] }, (0...count).to_a) }
  want("number of messages", seen.size, total)
  res = Conn.new(FOLLOWER).ask("get", "#{name}?offset=-1")
  want("stored messages", JSON.parse(res.body), seen)
  res = Conn.new(FOLLOWER).ask("post", name, body: "{}", headers: JSON_TYPE.merge("Producer-Id" => "w0", "Producer-Epoch" => "0", "Producer-Seq" => (count + 5).to_s))
  want("a gap", [res.code, res["producer-expected-seq"]], ["409", count.to_s])
  { acknowledged: total, retries: outcome.sum(&:first), repeats: outcome.sum(&:last), reconnects: reconnects }
end

unique = SecureRandom.hex(4)
result = { provisioned: provisioning(unique), messages: batches(unique), signed: signed_urls(unique) }
result[:produced] = producers(unique, 300)
puts JSON.generate(result)
