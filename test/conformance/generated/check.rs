//! Uses a generated client on each name in the arguments. The test expects the lines that it prints.
use holdfast::apis::{configuration::Configuration, default_api as api, Error};
use holdfast::models::{batch_op::Op, release_request::Outcome, *};
use std::{env, fmt::Debug, fs::File, io::Read};

fn code_of<E: Debug>(error: Error<E>) -> String {
    let Error::ResponseError(response) = error else { panic!("{error:?}") };
    let problem: Problem = serde_json::from_str(&response.content).unwrap();
    problem.code
}

fn new_token() -> String {
    let mut bytes = [0; 16];
    File::open("/dev/urandom").unwrap().read_exact(&mut bytes).unwrap();
    format!("{:032x}", u128::from_be_bytes(bytes))
}

fn use_lock(config: &Configuration, name: &str) {
    let token = new_token();
    let request = AcquireRequest::new(name.into(), token.clone());
    println!("try {}", code_of(api::acquire(config, request.clone(), None).unwrap_err()));
    let metadata = Some([("n".into(), 1.into())].into());
    let claim = api::acquire(config, AcquireRequest { wait_ms: Some(60_000), metadata, ..request }, None).unwrap();
    println!("wait {} {}", claim.fencing_token, claim.name);
    let renewed = api::renew(config, RenewRequest::new(name.into(), token.clone())).unwrap();
    println!("renew {}", renewed.fencing_token);
    let state = api::get_lock(config, name, None, None);
    println!("path {}", state.map_or_else(code_of, |state| state.holders[0].fencing_token.to_string()));

    let adopter = new_token();
    let op = |op: Op| BatchOp { name: Some(name.into()), ..BatchOp::new(op) };
    let ops = vec![
        op(Op::Get),
        BatchOp { fencing_token: Some(claim.fencing_token), ..op(Op::Verify) },
        BatchOp { lock_token: Some(token), new_lock_token: Some(adopter.clone()), ..op(Op::Adopt) },
        op(Op::Acquire),
    ];
    let results = api::run_batch(config, BatchBody::new(ops)).unwrap().results;
    let [state, verdict, adopted, held] = <[BatchResult; 4]>::try_from(results).unwrap();
    println!(
        "batch {} {} {} {}",
        state.holders.unwrap()[0].fencing_token,
        verdict.current.unwrap(),
        adopted.fencing_token.unwrap(),
        held.code.unwrap()
    );
    api::release(config, ReleaseRequest::new(name.into(), adopter)).unwrap();
}

fn run_once(config: &Configuration, name: &str) -> String {
    let token = new_token();
    let request = AcquireRequest { firing: Some(name.into()), ..AcquireRequest::new(name.into(), token.clone()) };
    if let Err(error) = api::acquire(config, request, None) {
        return code_of(error);
    }
    let outcome = Some(Outcome::Succeeded);
    api::release(config, ReleaseRequest { outcome, ..ReleaseRequest::new(name.into(), token) }).unwrap();
    "ran".into()
}

fn main() {
    let config = &Configuration { base_path: env::args().nth(1).unwrap(), ..Configuration::default() };
    for name in env::args().skip(2) {
        use_lock(config, &name);
        println!("job {}\njob {}", run_once(config, &name), run_once(config, &name));
        println!("attempts {}", api::list_jobs(config, Some(&name), None, None, None).unwrap().jobs[0].last.attempts);
    }

    let token = api::acquire_lock(config, "plain", AcquireBody::new(), None, None).unwrap().lock_token;
    api::renew_lock(config, &token, "plain", RenewBody::new()).unwrap();
    api::release_lock(config, "plain", Some(&token), None, None, None, None).unwrap();
    println!("done");
}
