# Uses a generated client on each name in the arguments. The test expects the lines that it prints.
require 'securerandom'
require 'holdfast'

url, *names = ARGV
Holdfast.configure { |config| config.scheme, config.host = url.split('://') }
api = Holdfast::DefaultApi.new

def code_of
  yield
rescue Holdfast::ApiError => error
  Holdfast::Problem.build_from_hash(JSON.parse(error.response_body)).code
end

names.each do |name|
  lock_token = SecureRandom.uuid
  puts "try #{code_of { api.acquire(Holdfast::AcquireRequest.new(name:, lock_token:)) }}"
  claim = api.acquire(Holdfast::AcquireRequest.new(name:, lock_token:, wait_ms: 60_000, metadata: { 'n' => 1 }))
  puts "wait #{claim.fencing_token} #{claim.name}"
  puts "renew #{api.renew(Holdfast::RenewRequest.new(name:, lock_token:)).fencing_token}"
  puts "path #{code_of { api.get_lock(name).holders[0].fencing_token }}"

  new_lock_token = SecureRandom.uuid
  ops = [
    { op: 'get' },
    { op: 'verify', fencing_token: claim.fencing_token },
    { op: 'adopt', lock_token:, new_lock_token: },
    { op: 'acquire' }
  ].map { |fields| Holdfast::BatchOp.new(name:, **fields) }
  state, verdict, adopted, held = api.run_batch(Holdfast::BatchBody.new(ops:)).results
  puts "batch #{state.holders[0].fencing_token} #{verdict.current} #{adopted.fencing_token} #{held.code}"
  api.release(Holdfast::ReleaseRequest.new(name:, lock_token: new_lock_token))

  2.times do
    lock_token = SecureRandom.uuid
    outcome = code_of do
      api.acquire(Holdfast::AcquireRequest.new(name:, lock_token:, firing: name))
      api.release(Holdfast::ReleaseRequest.new(name:, lock_token:, outcome: 'succeeded'))
      'ran'
    end
    puts "job #{outcome}"
  end
  puts "attempts #{api.list_jobs(prefix: name).jobs[0].last.attempts}"
end

token = api.acquire_lock('plain', Holdfast::AcquireBody.new).lock_token
api.renew_lock(token, 'plain', Holdfast::RenewBody.new)
api.release_lock('plain', holdfast_lock_token: token)
puts 'done'
