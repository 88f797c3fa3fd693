<?php
// Laravel's cache, sessions, locks and queue, with the connections of a new application. See cache_stacks_test.py.
require 'Illuminate/autoload.php';

use Illuminate\Console\Scheduling\CacheEventMutex;
use Illuminate\Console\Scheduling\Event;

class Job implements Illuminate\Contracts\Queue\ShouldQueue
{
    public static $done = [];

    public function __construct(public int $number)
    {
    }

    public function handle()
    {
        self::$done[$this->number] = true;
    }
}

$server = parse_url(getenv('REDIS_URL'));
$address = ['host' => $server['host'], 'port' => $server['port']];
$app = new Illuminate\Foundation\Application(__DIR__);
$app->instance('config', new Illuminate\Config\Repository([
    'database' => ['redis' => [
        'client' => 'phpredis',
        'options' => ['prefix' => 'laravel_database_'],
        'default' => $address + ['database' => 0],
        'cache' => $address + ['database' => 1],
    ]],
    'cache' => [
        'default' => 'redis',
        'prefix' => 'laravel_cache',
        'stores' => ['redis' => ['driver' => 'redis', 'connection' => 'cache', 'lock_connection' => 'default']],
    ],
    'session' => ['driver' => 'redis', 'lifetime' => 120, 'cookie' => 'laravel_session'],
    'queue' => [
        'default' => 'redis',
        'connections' => ['redis' => ['driver' => 'redis', 'connection' => 'default', 'queue' => 'default', 'retry_after' => 90]],
    ],
]));
foreach (['Bus', 'Cache', 'Queue', 'Redis', 'Session'] as $part) {
    $app->register("Illuminate\\$part\\{$part}ServiceProvider");
}

function browse($visit)
{
    for ($page = 0; $page < 10; $page++) {
        cache()->put("page:$visit:$page", str_repeat('x', 20000), 600);
        cache()->get("page:$visit:$page");
    }
}

function start_session($id)
{
    $session = app('session')->forgetDrivers()->driver();
    $session->setId($id);
    $session->start();
    return $session;
}

function order($number)
{
    browse($number);
    $session = start_session(null);
    $session->put('user', $number);
    $session->save();
    $lock = cache()->lock("order:$number", 600);
    // The lock of a scheduled task with withoutOverlapping(). Laravel 8 keeps it among the cache's entries.
    $task = new Event(app(CacheEventMutex::class), "report $number");
    if (!$lock->get() || !$task->mutex->create($task)) {
        throw new RedisException('the command was resent');
    }
    app('queue')->push(new Job($number));
    return (object) ['number' => $number, 'session' => $session->getId(), 'owner' => $lock->owner(), 'task' => $task];
}

// Like while_leader_is_lost() in scenario.py.
$orders = [];
stream_set_blocking(STDIN, false);
for ($number = $afterwards = 0, $replaced = false; $afterwards < 20; $number++) {
    if ($number == 50) {
        echo "lose the leader\n";
    }
    $replaced = $replaced || fgets(STDIN);
    try {
        $orders[] = order($number);
        $afterwards += $replaced;
    } catch (RedisException) {
        // The next web request would have new connections.
        array_map([app('redis'), 'purge'], ['default', 'cache']);
        usleep(5000);
    }
}
for ($visit = 0; $visit < 100; $visit++) {
    browse("later:$visit");
}

$tell_lost = fn ($what, $is_kept) => printf("lost $what: %d\n", collect($orders)->reject($is_kept)->count());
$tell_lost('sessions', fn ($order) => start_session($order->session)->get('user') === $order->number);
$tell_lost('locks', fn ($order) => cache()->restoreLock("order:$order->number", $order->owner)->release()
    && $order->task->mutex->exists($order->task));
while ($job = app('queue')->pop()) {
    $job->fire();
}
$tell_lost('jobs', fn ($order) => isset(Job::$done[$order->number]));
