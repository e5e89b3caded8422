//! A worker with `dead_letter` ends each job as done or as a dead letter, and an outage decides neither.

#[expect(dead_code, reason = "`main` runs as a process")]
#[path = "../../examples/replay.rs"]
mod replay;

use core::cell::Cell;
use core::future::pending;
use core::panic::AssertUnwindSafe;
use core::time::Duration;
use std::panic::resume_unwind;

use futures_util::FutureExt;
use stomp_tokio::{Backoff, Client, Message, SendError, Worker};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::fixture::{
    Audit, Fixture, Verdict, config_for, ensure, ensure_one_session, fill, number,
};
use crate::reconnecting::queue_of_type;
use crate::runner::{run_only, run_over_tcp};
use crate::server::Server::{ActiveMq, Artemis, RabbitMq, Spring, StompBroker, Testing};
use crate::server::Transport;

const JOBS: u32 = 8;
/// Longer than a connection for dead letters stays open.
const NEXT_CONNECTION: Duration = Duration::from_millis(1200);

#[derive(Default)]
struct Progress {
    /// The job of each call of the handler.
    started: Vec<u32>,
    /// The job of each call that has returned `Ok`.
    done: Vec<u32>,
    /// The dead letters that the check has already taken from their queue.
    dead: Vec<u32>,
    may_go_on: bool,
}

/// What has become of the jobs.
#[derive(Debug, Default, PartialEq)]
struct Count {
    lost: usize,
    /// How many more results, dead letters and queued copies there are than jobs that have any.
    repeated: usize,
    done_and_dead: usize,
    /// The jobs that are neither done nor dead, but still in their queue.
    left: usize,
    /// The dead letters, in ascending order.
    dead: Vec<u32>,
}

/// A worker's client and queues.
struct Run<'a> {
    f: &'a Fixture,
    client: Client,
    queue: &'a str,
    failed: &'a str,
    letters: Audit<'a>,
    progress: watch::Sender<Progress>,
}

impl<'a> Run<'a> {
    async fn new(f: &'a Fixture) -> Self {
        Self::with_queues(f, &f.queue, &f.results).await
    }

    /// `failed` is the name under which the check reads the dead letters.
    async fn with_queues(f: &'a Fixture, queue: &'a str, failed: &'a str) -> Self {
        let (client, letters) = (f.client().await, f.audit(failed).await);
        Self { f, client, queue, failed, letters, progress: watch::Sender::default() }
    }

    /// Returns a worker that stops when `script` has finished.
    fn worker<S: Future>(&self, script: S) -> Worker<'_, S> {
        let worker = self.client.subscribe(self.queue).worker().concurrency(16);
        worker.dead_letter(self.failed.trim_start_matches("/amq")).until(script)
    }

    /// Sends the jobs while the worker runs, because Spring's simple broker stores nothing.
    async fn send_jobs(&self) {
        if self.f.server == Spring {
            // The worker then queues its SUBSCRIBE first, and Spring keeps the order.
            tokio::task::yield_now().await;
        }
        fill(&self.client, self.queue, 0..JOBS).await;
    }

    /// Records a call of the handler, and returns the number of its job.
    fn start(&self, job: &Message) -> u32 {
        self.progress.send_modify(|progress| progress.started.push(number(job)));
        number(job)
    }

    fn finish(&self, job: &Message) {
        self.progress.send_modify(|progress| progress.done.push(number(job)));
    }

    async fn wait_for(&self, is_reached: impl FnMut(&Progress) -> bool) {
        self.progress.subscribe().wait_for(is_reached).await.unwrap();
    }

    async fn all_have_started(&self) {
        self.wait_for(|progress| (0..JOBS).all(|job| progress.started.contains(&job))).await;
    }

    async fn all_have_ended(&self) {
        self.wait_for(|Progress { done, dead, .. }| {
            (0..JOBS).all(|job| done.contains(&job) || dead.contains(&job))
        })
        .await;
    }

    fn go_on(&self) {
        self.progress.send_modify(|progress| progress.may_go_on = true);
    }

    /// Waits for dead letters, and consumes them.
    async fn take_letters(&self, count: u32) {
        let reader = self.f.direct_client().await;
        let mut letters = reader.subscribe(self.failed).await.unwrap();
        for _ in 0..count {
            let letter = letters.recv().await.unwrap();
            assert_eq!(letter.header("error-source").as_deref(), Some(self.queue));
            letter.ack_confirmed().await.unwrap();
            self.progress.send_modify(|progress| progress.dead.push(number(&letter)));
        }
        drop(letters);
        reader.disconnect().await;
    }

    /// Disconnects, and counts the jobs `0..JOBS`.
    async fn count(self) -> Count {
        self.client.disconnect().await;
        let Progress { done, mut dead, .. } = self.progress.send_replace(Progress::default());
        let queue = self.f.audit(self.queue).await;
        let (letters, queued) = tokio::join!(self.letters.read(0), queue.read(0));
        dead.extend(letters);
        dead.sort_unstable();
        let mut count = Count::default();
        for job in 0..JOBS {
            let [done, dead, queued] =
                [&done, &dead, &queued].map(|jobs| jobs.iter().filter(|own| **own == job).count());
            count.lost += usize::from(done + dead + queued == 0);
            count.repeated += (done + dead + queued).saturating_sub(1);
            count.done_and_dead += usize::from(done > 0 && dead > 0);
            count.left += usize::from(done + dead == 0 && queued > 0);
        }
        Count { dead, ..count }
    }

    /// Checks that exactly these jobs are dead letters, and that each other one was done once.
    async fn ends_with_dead(self, dead: impl IntoIterator<Item = u32>) -> Verdict {
        let count = self.count().await;
        let expected = Count { dead: Vec::from_iter(dead), ..Count::default() };
        ensure(count == expected, "wrong outcomes", count)
    }

    /// Runs a worker whose jobs all fail, until `script` has finished.
    async fn fail_all(&self, script: impl Future<Output = ()>) -> Verdict {
        let handler = async |job: &Message| Err(format!("job {} is invalid", self.start(job)));
        self.worker(script).run(handler).await.map_err(|error| error.to_string())
    }

    /// Runs a worker that replies through `replier`. The server refuses the reply of job 0, while the
    /// other jobs are running.
    async fn refuse_one_reply(&self, replier: &Client) -> Verdict {
        let results = format!("{}-replies", self.queue);
        for job in 0..JOBS / 2 {
            let reply_to = if job == 0 { self.f.server.forbidden() } else { &results };
            let send = self.client.send(self.queue).header("reply-to", reply_to);
            send.body(job.to_string()).await.unwrap();
        }
        let script = async {
            self.take_letters(1).await;
            self.go_on();
            // These come later, so that the old copies leave the worker capacity for job 0.
            fill(&self.f.direct_client().await, self.queue, JOBS / 2..JOBS).await;
            self.all_have_ended().await;
        };
        let run = self.worker(script).run(async |job| {
            if self.start(job) != 0 {
                self.wait_for(|progress| progress.may_go_on).await;
            }
            replier.reply(job).unwrap_or_else(|| replier.send(&results)).await?;
            self.finish(job);
            Ok::<_, SendError>(())
        });
        run.await.map_err(|error| error.to_string())
    }
}

pub(crate) async fn panic_spares_the_running_jobs(f: &Fixture) -> Verdict {
    let run = Run::new(f).await;
    let script = async {
        run.send_jobs().await;
        pending::<()>().await;
    };
    let work = run.worker(script).attempts(3).run(async |job| {
        if run.start(job) == 3 {
            run.all_have_started().await;
            run.go_on();
            // Unlike `panic!`, this prints nothing.
            resume_unwind(Box::new(()));
        }
        run.wait_for(|progress| progress.may_go_on).await;
        sleep(Duration::from_millis(200)).await;
        run.finish(job);
        Ok::<_, String>(())
    });
    let result = AssertUnwindSafe(work).catch_unwind().await;
    ensure(result.is_err(), "the panic was swallowed", result)?;
    run.ends_with_dead([3]).await
}

pub(crate) async fn hung_jobs_become_dead_letters(f: &Fixture) -> Verdict {
    let run = Run::new(f).await;
    let script = async {
        run.send_jobs().await;
        run.all_have_started().await;
    };
    let worker = run.worker(script).concurrency(2).timeout(Duration::from_millis(50));
    let work = worker.run(async |job| {
        if run.start(job) < 3 {
            pending::<()>().await;
        }
        run.finish(job);
        Ok::<_, String>(())
    });
    work.await.map_err(|error| error.to_string())?;
    run.ends_with_dead(0..3).await
}

pub(crate) async fn outage_makes_no_dead_letter(f: &Fixture) -> Verdict {
    let run = Run::new(f).await;
    let failures = Cell::new(0);
    fill(&run.client, run.queue, 0..JOBS).await;
    let script = async {
        run.all_have_started().await;
        f.go_offline(&run.client).await;
        run.go_on();
        f.go_online(&run.client).await;
        run.all_have_ended().await;
    };
    let work = run.worker(script).run(async |job| {
        run.start(job);
        if !run.progress.borrow().may_go_on {
            run.wait_for(|progress| progress.may_go_on).await;
            failures.set(failures.get() + 1);
            return Err("the database is unreachable");
        }
        run.finish(job);
        Ok(())
    });
    work.await.map_err(|error| error.to_string())?;
    ensure(failures.get() == JOBS, "the outage missed some jobs", failures)?;
    run.ends_with_dead([]).await
}

pub(crate) async fn refused_reply_makes_one_dead_letter(f: &Fixture) -> Verdict {
    let run = Run::new(f).await;
    run.refuse_one_reply(&run.client).await?;
    let calls = run.progress.borrow().started.iter().filter(|job| **job == 0).count();
    ensure(calls == 3, "expected three attempts", calls)?;
    // Each of the three lost sessions can repeat the three other running jobs.
    let count = run.count().await;
    let expected = Count { repeated: count.repeated.min(9), dead: vec![0], ..Count::default() };
    ensure(count == expected, "wrong outcomes", count)
}

/// The guide's advice for results that may be refused.
pub(crate) async fn refused_reply_of_a_second_client_repeats_no_job(f: &Fixture) -> Verdict {
    let run = Run::new(f).await;
    let replier = f.client().await;
    run.refuse_one_reply(&replier).await?;
    replier.disconnect().await;
    run.ends_with_dead([0]).await
}

pub(crate) async fn dead_letters_outlive_their_queue(f: &Fixture) -> Verdict {
    let run = Run::new(f).await;
    let operator = f.direct_client().await;
    let script = async {
        fill(&operator, run.queue, 0..1).await;
        run.take_letters(1).await;
        // This would count as a second dead letter if the queue were not deleted.
        fill(&operator, run.failed, 0..1).await;
        delete_queue(&operator, run.failed).await;
        sleep(NEXT_CONNECTION).await;
        fill(&operator, run.queue, 1..JOBS).await;
        run.all_have_started().await;
    };
    run.fail_all(script).await?;
    operator.disconnect().await;
    run.ends_with_dead(0..JOBS).await
}

/// STOMP deletes a queue only as that of a durable subscription.
async fn delete_queue(client: &Client, queue: &str) {
    let name = queue.strip_prefix("/queue/").unwrap();
    let subscribe = client.subscribe(format!("/topic/{name}")).durable(name);
    let mut subscription = subscribe.header("x-queue-name", name).await.unwrap();
    // RabbitMQ would end the session for a message that is in flight.
    let _last = subscription.recv().await.unwrap();
    subscription.unsubscribe_with(&[("durable", "true"), ("x-queue-name", name)]).await.unwrap();
}

pub(crate) async fn dead_letters_reach_a_queue_with_arguments(f: &Fixture) -> Verdict {
    // With its queues in memory, stomp-broker refuses `x-message-ttl`.
    let second = if f.server == StompBroker {
        ("x-dead-letter-exchange", "amq.topic")
    } else {
        ("x-message-ttl", "600000")
    };
    for (name, value) in [("x-queue-type", "quorum"), second] {
        let (queue, failed) = (format!("{}-{name}", f.queue), format!("{}-{name}", f.results));
        let existing = format!("/amq{failed}");
        let run = Run::with_queues(f, &queue, &existing).await;
        let declare = run.client.subscribe(&failed).header(name, value);
        declare.await.unwrap().unsubscribe().await.unwrap();
        run.send_jobs().await;
        run.fail_all(run.all_have_started()).await?;
        ensure_one_session(&run.client)?;
        run.ends_with_dead(0..JOBS).await?;
    }
    Ok(())
}

/// The guide's "Sending dead letters back". The program ends when no letter has arrived for 2 s,
/// so this check and the next one need a server that is quicker than that.
pub(crate) async fn timed_dead_letters_can_be_sent_back(f: &Fixture) -> Verdict {
    let queue = queue_of_type(f, &f.queue, "quorum").await;
    let failed = queue_of_type(f, &f.results, "quorum").await;
    let run = Run::with_queues(f, &queue, &failed).await;
    run.send_jobs().await;
    run.fail_all(run.all_have_started()).await?;
    let mut result = send_back(f.client().await, &failed).await;
    // RabbitMQ's WebSocket can hide the refusal that proves that the queue exists. The letters must then
    // stay, and the error's advice must work.
    let has_advice = result.as_ref().is_err_and(|error| error.contains("over TCP"));
    if has_advice && f.server == RabbitMq && f.transport == Transport::WebSocket {
        let tcp = config_for(&RabbitMq.url().expect("STOMP_RABBITMQ is set"));
        result = send_back(tcp.connect().await.unwrap(), &failed).await;
    }
    result?;
    let work = run.worker(run.all_have_ended()).run(async |job| {
        run.finish(job);
        ensure(job.header("error").is_none(), "the job has its old error", job)
    });
    work.await.map_err(|error| error.to_string())?;
    run.ends_with_dead([]).await
}

/// Does what the `main` of the example `replay` does with its client.
async fn send_back(client: Client, letters: &str) -> Verdict {
    let result = replay::replay(&client, letters, None, &mut 0).await;
    client.disconnect().await;
    result.map_err(|error| error.to_string())
}

/// A topic without subscribers would confirm the job and discard it.
pub(crate) async fn timed_dead_letter_of_a_topic_is_not_sent_back(f: &Fixture) -> Verdict {
    let client = f.client().await;
    f.confirm(client.send(&f.queue).header("error-source", "/topic/nobody").body("0")).await?;
    let result = replay::replay(&client, &f.queue, None, &mut 0).await;
    ensure(result.is_err(), "the letter was sent back", result)?;
    f.disconnect_and_expect(&client, [0]).await
}

#[test]
fn replay_program_works_on_the_paused_clock() {
    run_only(&[Testing], timed_dead_letters_can_be_sent_back);
    run_only(&[Testing], timed_dead_letter_of_a_topic_is_not_sent_back);
}

#[test]
#[ignore = "needs STOMP_RABBITMQ"]
fn jobs_of_a_crashing_worker_become_dead_letters_before_a_quorum_queue_deletes_them() {
    run_over_tcp(&[RabbitMq], async |f| {
        let queue = queue_of_type(f, &f.queue, "quorum").await;
        let run = Run::with_queues(f, &queue, &f.results).await;
        run.send_jobs().await;
        for _ in 0..15 {
            let client = f.direct_client().await;
            let mut jobs = client.subscribe(&queue).prefetch(16).await.unwrap();
            let _held = f.take(&mut jobs, JOBS as usize).await?;
            client.disconnect().await;
        }
        run.fail_all(run.take_letters(JOBS)).await?;
        let started = run.progress.borrow().started.clone();
        ensure(started.is_empty(), "these jobs have run", started)?;
        run.ends_with_dead(0..JOBS).await
    });
}

#[test]
fn three_cuts_spare_a_retried_job_unless_its_queue_has_a_delivery_limit() {
    const RETRY: Duration = Duration::from_millis(20);
    run_over_tcp(&[RabbitMq, ActiveMq, Artemis, StompBroker, Testing], async |f| {
        let cases = match f.server {
            RabbitMq => vec![("classic", 3, 0), ("quorum", 2, 0), ("quorum", 3, JOBS)],
            Artemis => vec![("own", 2, 0), ("own", 3, JOBS)],
            _ => vec![("own", 3, 0)],
        };
        for (kind, cuts, dead) in cases {
            let limit = if kind == "quorum" { "-delivery-limit-3" } else { "" };
            let queue = queue_of_type(f, &format!("{}-{kind}-{cuts}{limit}", f.queue), kind).await;
            let run = Run::with_queues(f, &queue, &f.results).await;
            run.send_jobs().await;
            let script = async {
                for cut in 1..=cuts {
                    run.all_have_started().await;
                    f.go_offline(&run.client).await;
                    // The old copies end before the new ones arrive.
                    sleep(10 * RETRY).await;
                    run.progress.send_modify(|progress| progress.started.clear());
                    if cut == cuts {
                        run.go_on();
                    }
                    f.go_online(&run.client).await;
                }
                run.take_letters(dead).await;
                run.all_have_ended().await;
            };
            let backoff = Backoff { first: RETRY, longest: RETRY, ..Backoff::default() };
            let work = run.worker(script).attempts(u32::MAX).backoff(backoff).run(async |job| {
                run.start(job);
                ensure(run.progress.borrow().may_go_on, "the database is unreachable", ())?;
                run.finish(job);
                Ok::<_, String>(())
            });
            work.await.map_err(|error| error.to_string())?;
            run.ends_with_dead(0..dead).await?;
        }
        Ok(())
    });
}
