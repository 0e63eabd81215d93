<?php
// Uses a generated client on each name in the arguments. The test expects the lines that it prints.
declare(strict_types=1);

use Holdfast\{ApiException, Configuration};
use Holdfast\Api\DefaultApi;
use Holdfast\Model\{AcquireBody, AcquireRequest, BatchBody, BatchOp, ReleaseRequest, RenewBody, RenewRequest};

require 'GuzzleHttp/autoload.php';
spl_autoload_register(function (string $class): void {
    if (str_starts_with($class, 'Holdfast\\')) {
        require 'lib/' . strtr(substr($class, strlen('Holdfast\\')), '\\', '/') . '.php';
    }
});

function codeOf(callable $call): string
{
    try {
        return (string) $call();
    } catch (ApiException $error) {
        return $error->getResponseObject()->getCode();
    }
}

function newToken(): string
{
    return bin2hex(random_bytes(16));
}

$api = new DefaultApi(config: (new Configuration())->setHost($argv[1]));

foreach (array_slice($argv, 2) as $name) {
    $own = ['name' => $name, 'lock_token' => newToken()];
    echo 'try ', codeOf(fn () => $api->acquire(new AcquireRequest($own))), "\n";
    // Only the setters validate.
    $request = (new AcquireRequest($own))->setName($name)->setWaitMs(60000)->setMetadata(['n' => 1]);
    $claim = $api->acquire($request);
    echo "wait {$claim->getFencingToken()} {$claim->getName()}\n";
    echo "renew {$api->renew(new RenewRequest($own))->getFencingToken()}\n";
    echo 'path ', codeOf(fn () => $api->getLock($name)->getHolders()[0]->getFencingToken()), "\n";

    $newToken = newToken();
    $ops = array_map(fn (array $fields) => new BatchOp(['name' => $name] + $fields), [
        ['op' => 'get'],
        ['op' => 'verify', 'fencing_token' => $claim->getFencingToken()],
        ['op' => 'adopt', 'new_lock_token' => $newToken] + $own,
        ['op' => 'acquire'],
    ]);
    [$state, $verdict, $adopted, $held] = $api->runBatch(new BatchBody(['ops' => $ops]))->getResults();
    $current = json_encode($verdict->getCurrent());
    echo "batch {$state->getHolders()[0]->getFencingToken()} $current {$adopted->getFencingToken()} {$held->getCode()}\n";
    $api->release(new ReleaseRequest(['lock_token' => $newToken] + $own));

    for ($i = 0; $i < 2; $i++) {
        $own['lock_token'] = newToken();
        echo 'job ', codeOf(function () use ($api, $own, $name): string {
            $api->acquire(new AcquireRequest($own + ['firing' => $name]));
            $api->release(new ReleaseRequest($own + ['outcome' => 'succeeded']));
            return 'ran';
        }), "\n";
    }
    echo "attempts {$api->listJobs($name)->getJobs()[0]->getLast()->getAttempts()}\n";
}

$token = $api->acquireLock('plain', new AcquireBody(), '"a key"')->getLockToken();
$api->renewLock($token, 'plain', new RenewBody());
$api->releaseLock('plain', $token);
echo "done\n";
