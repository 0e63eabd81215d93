// Uses a generated client on each name in the arguments. The test expects the lines that it prints.
using System;
using System.Collections.Generic;
using Holdfast.Api;
using Holdfast.Client;
using Holdfast.Extensions;
using Holdfast.Model;
using Microsoft.Extensions.DependencyInjection;

var services = new ServiceCollection().AddLogging();
services.AddApi(options =>
{
    options.AddTokens(new BearerToken(""));
    options.AddApiHttpClients(client => client.BaseAddress = new Uri(args[0]));
});
var api = services.BuildServiceProvider().GetRequiredService<IDefaultApi>();
static string NewToken() => Guid.NewGuid().ToString();

foreach (var name in args[1..])
{
    var token = NewToken();
    Console.WriteLine($"try {(await api.AcquireAsync(new AcquireRequest(name, token))).Conflict()!.Code}");
    var metadata = new Dictionary<string, object> { ["n"] = 1 };
    var claim = (await api.AcquireAsync(new AcquireRequest(name, token, waitMs: 60_000, metadata: metadata))).Created()!;
    Console.WriteLine($"wait {claim.FencingToken} {claim.Name}");
    Console.WriteLine($"renew {(await api.RenewAsync(new RenewRequest(name, token))).Ok()!.FencingToken}");
    Console.WriteLine($"path {(await api.GetLockAsync(name)).Ok()!.Holders[0].FencingToken}");

    var adopter = NewToken();
    List<BatchOp> ops =
    [
        new(op: BatchOp.OpEnum.Get, name: name),
        new(op: BatchOp.OpEnum.Verify, name: name, fencingToken: claim.FencingToken),
        new(op: BatchOp.OpEnum.Adopt, name: name, lockToken: token, newLockToken: adopter),
        new(op: BatchOp.OpEnum.Acquire, name: name),
    ];
    var results = (await api.RunBatchAsync(new BatchBody(ops))).Ok()!.Results;
    var current = results[1].Current == true ? "true" : "false";
    Console.WriteLine($"batch {results[0].Holders![0].FencingToken} {current} {results[2].FencingToken} {results[3].Code}");
    await api.ReleaseAsync(new ReleaseRequest(name, adopter));

    for (var i = 0; i < 2; i++)
    {
        token = NewToken();
        var response = await api.AcquireAsync(new AcquireRequest(name, token, firing: name));
        if (response.IsCreated) await api.ReleaseAsync(new ReleaseRequest(name, token, ReleaseRequest.OutcomeEnum.Succeeded));
        Console.WriteLine($"job {(response.IsCreated ? "ran" : response.Conflict()!.Code)}");
    }
    Console.WriteLine($"attempts {(await api.ListJobsAsync(prefix: name)).Ok()!.Jobs[0].Last.Attempts}");
}
Console.WriteLine("done");
