//! The loop and the worker of the documentation, through each way in which a run can end. One job
//! in a hundred always fails.

use core::error::Error;
use core::time::Duration;

use stomp_tokio::{Backoff, Client, Message, SendError};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::fixture::{Fixture, Verdict, ensure, ensure_one_session, fill, number};
use crate::network::Condition;
use crate::runner::run_only;
use crate::server::Server::{Relay, Spring};

const JOBS: u32 = 300;
/// The handlers of this job and the later ones wait, so that a fault finds running jobs.
const HALFWAY: u32 = JOBS / 2;
const FAILURE: &str = "no such customer";

fn fails(job: u32) -> bool {
    job % 100 == 7
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Program {
    Loop,
    Worker,
}

const PROGRAMS: [Program; 2] = [Program::Loop, Program::Worker];

#[derive(Default)]
struct Progress {
    /// The jobs whose handler has returned `Ok`.
    done: Vec<u32>,
    is_halfway: bool,
    may_go_on: bool,
    is_stopping: bool,
}

/// One program with its own client and queues.
pub(crate) struct Run<'a> {
    f: &'a Fixture,
    program: Program,
    pub(crate) client: Client,
    queue: String,
    /// The queue for failed jobs.
    failed: String,
    progress: watch::Sender<Progress>,
}

impl<'a> Run<'a> {
    async fn new(f: &'a Fixture, program: Program) -> Self {
        let [queue, failed] = [&f.queue, &f.results].map(|queue| format!("{queue}-{program:?}"));
        let progress = watch::Sender::default();
        Self { f, program, client: f.client().await, queue, failed, progress }
    }

    pub(crate) async fn with_jobs(f: &'a Fixture, program: Program) -> Self {
        let run = Self::new(f, program).await;
        fill(&run.client, &run.queue, 0..JOBS).await;
        run
    }

    async fn handle(&self, job: &Message) -> Result<(), &'static str> {
        let job = number(job);
        if job >= HALFWAY {
            self.progress.send_modify(|progress| progress.is_halfway = true);
            self.wait_for(|progress| progress.may_go_on).await;
        }
        // The jobs of a worker then overlap.
        sleep(Duration::from_millis(1)).await;
        if fails(job) {
            return Err(FAILURE);
        }
        self.progress.send_modify(|progress| progress.done.push(job));
        Ok(())
    }

    async fn work(&self, forwards_failed_jobs: bool) -> Verdict {
        let result = match self.program {
            Program::Loop => self.run_loop(forwards_failed_jobs).await,
            Program::Worker => self.run_worker(forwards_failed_jobs).await,
        };
        result.map_err(|error| format!("the {:?} failed: {error}", self.program))
    }

    async fn run_loop(&self, forwards_failed_jobs: bool) -> Result<(), Box<dyn Error>> {
        let mut jobs = self.client.subscribe(&self.queue).await?;
        loop {
            let job = tokio::select! {
                biased;
                () = self.wait_for(|progress| progress.is_stopping) => return Ok(()),
                job = jobs.recv() => job?,
            };
            match self.handle(&job).await {
                Ok(()) => {}
                Err(_) if forwards_failed_jobs => {
                    match self.client.send(&self.failed).forward(&job).await {
                        // The session has ended, so the job comes again.
                        Err(SendError::Unknown { .. }) => continue,
                        result => result?,
                    }
                }
                Err(error) => return Err(error.into()),
            }
            job.ack().await?;
        }
    }

    async fn run_worker(&self, forwards_failed_jobs: bool) -> Result<(), Box<dyn Error>> {
        let backoff = Backoff { first: Duration::from_millis(1), ..Backoff::default() };
        let worker = self.client.subscribe(&self.queue).worker();
        let mut worker = worker.concurrency(8).attempts(2).backoff(backoff);
        if forwards_failed_jobs {
            worker = worker.dead_letter(&self.failed);
        }
        let worker = worker.until(self.wait_for(|progress| progress.is_stopping));
        Ok(worker.run(async |job| self.handle(job).await).await?)
    }

    async fn wait_for(&self, is_reached: impl FnMut(&Progress) -> bool) {
        self.progress.subscribe().wait_for(is_reached).await.unwrap();
    }

    /// Runs the program, and stops it cleanly when `script` has finished.
    async fn work_during(&self, script: impl Future<Output = ()>) -> Verdict {
        let stop = async {
            script.await;
            self.progress.send_modify(|progress| {
                progress.is_stopping = true;
                progress.may_go_on = true;
            });
            Ok(())
        };
        tokio::try_join!(self.work(true), stop).map(drop)
    }

    /// Causes a fault while jobs are running. Checks that work goes on, and that no job is lost.
    pub(crate) async fn survives(&self, fault: impl Future<Output = ()>) -> Verdict {
        let script = async {
            self.wait_for(|progress| progress.is_halfway).await;
            fault.await;
            self.progress.send_modify(|progress| progress.may_go_on = true);
            self.wait_for(|progress| progress.done.contains(&(JOBS - 50))).await;
        };
        self.work_during(script).await?;
        self.count_repeats().await.map(drop)
    }

    /// Disconnects, and checks that each job is done, forwarded or still in its queue. Returns how
    /// many copies there are beyond that.
    async fn count_repeats(&self) -> Verdict<usize> {
        self.client.disconnect().await;
        let mut found = self.f.audit(&self.failed).await.read(0).await;
        ensure(found.iter().all(|job| fails(*job)), "a good job was forwarded", &found)?;
        found.extend(&self.progress.borrow().done);
        let missing = |left: &[u32]| -> Vec<u32> {
            (0..JOBS).filter(|job| !found.contains(job) && !left.contains(job)).collect()
        };
        let audit = self.f.audit(&self.queue).await;
        let left = audit.read_until(&|left| missing(left).is_empty()).await;
        let lost = missing(&left);
        ensure(lost.is_empty(), &format!("the {:?} lost jobs", self.program), lost)?;
        Ok(found.len() + left.len() - JOBS as usize)
    }

    async fn ensure_each_job_once(&self) -> Verdict {
        // RabbitMQ reports a job in flight at UNSUBSCRIBE. Spring closes with 1002 after any ERROR,
        // and a busy session can get that without the ERROR.
        let is_known = |error: &str| {
            error.contains("no current subscription") || error.contains("closed with 1002")
        };
        match ensure_one_session(&self.client) {
            Err(error) if self.f.server == Relay && is_known(&error) => {}
            result => result?,
        }
        let repeats = self.count_repeats().await?;
        ensure(repeats == 0, &format!("the {:?} repeats jobs", self.program), repeats)
    }
}

pub(crate) async fn failing_job_stays_in_its_queue(f: &Fixture) -> Verdict {
    for program in PROGRAMS {
        let run = Run::with_jobs(f, program).await;
        run.progress.send_modify(|progress| progress.may_go_on = true);
        let error = run.work(false).await.unwrap_err();
        ensure(error.ends_with(FAILURE), "wrong error", error)?;
        run.ensure_each_job_once().await?;
    }
    Ok(())
}

pub(crate) async fn clean_stop_loses_and_repeats_no_job(f: &Fixture) -> Verdict {
    for program in PROGRAMS {
        let run = Run::with_jobs(f, program).await;
        run.work_during(run.wait_for(|progress| progress.is_halfway)).await?;
        let has_finished = run.progress.borrow().done.iter().any(|job| *job >= HALFWAY);
        ensure(has_finished, "the running jobs were abandoned", program)?;
        run.ensure_each_job_once().await?;
    }
    Ok(())
}

pub(crate) async fn kill_loses_no_job(f: &Fixture) -> Verdict {
    for program in PROGRAMS {
        let run = Run::with_jobs(f, program).await;
        // The server sees what it sees of a killed process: the connection ends without another frame.
        let kill = async {
            run.wait_for(|progress| progress.is_halfway).await;
            // The receipt shows that the server has read any premature ACK.
            fill(&run.client, &f.results, 0..1).await;
            f.go_offline(&run.client).await;
        };
        tokio::select! {
            result = run.work(true) => return Err(format!("the program ended: {result:?}")),
            () = kill => {}
        }
        run.count_repeats().await?;
        f.network.set(Condition::Up);
    }
    Ok(())
}

pub(crate) async fn cut_loses_no_job(f: &Fixture) -> Verdict {
    for program in PROGRAMS {
        let run = Run::with_jobs(f, program).await;
        run.survives(f.cut(&run.client)).await?;
    }
    Ok(())
}

/// Spring's simple broker stores nothing, so the jobs are sent while the program runs.
#[test]
#[ignore = "needs STOMP_SPRING"]
fn each_job_runs_once_on_springs_simple_broker() {
    run_only(&[Spring], async |f| {
        for program in PROGRAMS {
            let run = Run::new(f, program).await;
            let failed = f.audit(&run.failed).await;
            let good: Vec<_> = (0..JOBS).filter(|job| !fails(*job)).collect();
            run.progress.send_modify(|progress| progress.may_go_on = true);
            let script = async {
                // The program has queued its SUBSCRIBE by now, and Spring keeps the order.
                fill(&run.client, &run.queue, 0..JOBS).await;
                run.wait_for(|progress| progress.done.len() >= good.len()).await;
            };
            run.work_during(script).await?;
            let mut done = run.progress.borrow().done.clone();
            done.sort_unstable();
            ensure(done == good, "wrong jobs", done)?;
            failed.holds((0..JOBS).filter(|job| fails(*job))).await?;
        }
        Ok(())
    });
}
