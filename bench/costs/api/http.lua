-- The requests of `npm run bench -- http`. Each lock is released when DISTANCE more have been acquired.
local DISTANCE = 4096
local prefix
local sent = 0

function init(args)
  prefix = args[1]
end

local function head(method, lock)
  return method .. " /v1/locks/" .. prefix .. lock .. " HTTP/1.1\r\nHost: " .. wrk.host .. "\r\n"
end

local function token(lock)
  return string.format("%022d", lock)
end

function request()
  sent = sent + 1
  local lock = math.floor(sent / 2)
  if sent % 2 == 1 then
    -- wrk only checks the first request, and never sends it.
    if lock > DISTANCE + 1 then
      return head("DELETE", lock - DISTANCE) .. "Holdfast-Lock-Token: " .. token(lock - DISTANCE) .. "\r\n\r\n"
    end
    sent, lock = sent + 1, lock + 1
  end
  local body = '{"ttlMs":60000,"lockToken":"' .. token(lock) .. '"}'
  return head("POST", lock) .. "Content-Type: application/json\r\nContent-Length: " .. #body .. "\r\n\r\n" .. body
end

function done(summary, latency)
  local errors = summary.errors
  local unanswered = errors.connect + errors.read + errors.write + errors.timeout
  print(string.format(
    '{"achieved":%f,"errorRate":%f,"p50Ms":%f,"p95Ms":%f}',
    (summary.requests - errors.status) * 1e6 / summary.duration,
    (errors.status + unanswered) / math.max(1, summary.requests),
    latency:percentile(50) / 1000,
    latency:percentile(95) / 1000
  ))
end
