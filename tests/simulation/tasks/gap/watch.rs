//! The gate of the relays in a task with a gap. It records each request of the job, and stops the job at one of them.
//!
//! When the job has stopped, the server has answered every recorded request and gets no other. So the record shows which
//! requests came before a change and which after it.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};

use rustix::process::Signal;
use support::program::{Ended, Running};

use super::draw::Stop;
use super::requests::{BYSTANDER, Request, with_continued_samples, with_tests_of_use};
use super::signals;
use crate::tasks::relay::Gate;

/// The bytes with which an HTTP/2 client begins, and the length of the head of a frame.
const PREFACE: usize = 24;
const HEAD: usize = 9;
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RESET: u8 = 3;

#[derive(Default)]
pub struct Watch {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    prefix: String,
    requests: Vec<Request>,
    /// The job, and after how many requests it is stopped.
    armed: Option<(Arc<Running>, usize, Stop)>,
    phase: Phase,
    connections: u64,
    /// The open connections by their numbers.
    clients: BTreeMap<u64, TcpStream>,
    /// The connection and the stream of each request that the server has not answered.
    unanswered: BTreeSet<(u64, u32)>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Running,
    Held,
    Killed,
    Ended,
}

impl Watch {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    fn wait_until(&self, is_met: impl Fn(&State) -> bool) -> MutexGuard<'_, State> {
        self.changed
            .wait_while(self.state(), |it| !is_met(it))
            .unwrap()
    }

    fn update(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.state());
        self.changed.notify_all();
    }

    /// Forgets the requests so far. The names of the task begin with `prefix`.
    pub fn begin(&self, prefix: &str) {
        self.update(|it| (it.prefix, it.requests) = (prefix.to_owned(), Vec::new()));
    }

    pub fn requests(&self) -> Vec<Request> {
        with_tests_of_use(with_continued_samples(self.state().requests.clone()))
    }

    /// Runs a job and stops it after `count` requests. Calls `while_held` if the job is only held there.
    pub fn run(
        &self,
        start: impl FnOnce() -> Running,
        count: usize,
        stop: Stop,
        while_held: impl FnOnce(),
    ) -> Ended {
        let mut state = self.state();
        let running = Arc::new(start());
        state.armed = Some((running.clone(), count, stop));
        drop(state);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                running.wait_for_output();
                self.update(|it| (it.armed, it.phase) = (None, Phase::Ended));
            });
            let is_quiet = |it: &State| {
                matches!(it.phase, Phase::Held | Phase::Ended) && it.unanswered.is_empty()
            };
            let is_held = self.wait_until(is_quiet).phase == Phase::Held;
            if is_held {
                let _release = Release(self);
                while_held();
            }
        });
        self.wait_until(|it| it.clients.is_empty()).phase = Phase::Running;
        Arc::into_inner(running).unwrap().wait()
    }

    /// Closes all connections, with the requests that wait in them.
    pub fn cut_connections(&self) {
        self.update(|state| {
            for client in std::mem::take(&mut state.clients).values() {
                // The client may have closed it already.
                let _ = client.shutdown(Shutdown::Both);
            }
        });
    }

    /// Waits while the job is held. An error means that the server must not get the request.
    fn admit(
        &self,
        connection: u64,
        stream: u32,
        request: impl FnOnce(&str) -> Request,
    ) -> io::Result<()> {
        let mut state = self.state();
        let count = state.requests.len();
        let stop = state
            .armed
            .take_if(|(_, at, _)| *at == count)
            .map(|(job, _, stop)| {
                match stop {
                    Stop::Hold => state.phase = Phase::Held,
                    Stop::Interrupt | Stop::Terminate | Stop::Pair => signals::send(&job, stop),
                    Stop::KillBefore | Stop::KillAfter => {
                        job.signal(Signal::KILL);
                        state.phase = Phase::Killed;
                    }
                }
                self.changed.notify_all();
                stop
            });
        let mut state = self
            .changed
            .wait_while(state, |it| it.phase == Phase::Held)
            .unwrap();
        let passes = state.phase == Phase::Running || stop == Some(Stop::KillAfter);
        if !passes || !state.clients.contains_key(&connection) {
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        let request = request(&state.prefix);
        state.requests.push(request);
        state.unanswered.insert((connection, stream));
        Ok(())
    }

    fn note_answer(&self, connection: u64, stream: u32) {
        self.update(|it| _ = it.unanswered.remove(&(connection, stream)));
    }

    fn pass_rest_requests(
        &self,
        connection: u64,
        client: &mut impl BufRead,
        mut server: &TcpStream,
    ) -> io::Result<()> {
        loop {
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") {
                if client.read_line(&mut head)? == 0 {
                    return Ok(());
                }
            }
            let length = head
                .lines()
                .find_map(|it| it.strip_prefix("content-length: "));
            let mut body = vec![0; length.map_or(0, |it| it.parse().unwrap())];
            client.read_exact(&mut body)?;
            if !head.contains(BYSTANDER) {
                let words = Vec::from_iter(head.splitn(3, ' '));
                let body = String::from_utf8_lossy(&body);
                self.admit(connection, 0, |prefix| {
                    Request::of_rest(prefix, words[0], words[1], &body)
                })?;
            }
            server.write_all(&[head.as_bytes(), &body].concat())?;
        }
    }

    /// The first bytes of a reply show that the request has taken effect.
    fn pass_rest_replies(
        &self,
        connection: u64,
        mut server: &TcpStream,
        mut client: &TcpStream,
    ) -> io::Result<()> {
        let mut buffer = [0; 16 << 10];
        while let length @ 1.. = server.read(&mut buffer)? {
            if buffer.starts_with(b"HTTP/") {
                self.note_answer(connection, 0);
            }
            client.write_all(&buffer[..length])?;
        }
        Ok(())
    }

    /// Keeps the data of a call back until they are complete.
    fn pass_calls(
        &self,
        connection: u64,
        client: &mut impl Read,
        mut server: &TcpStream,
    ) -> io::Result<()> {
        io::copy(&mut client.by_ref().take(PREFACE as u64), &mut server)?;
        let mut calls = BTreeMap::<u32, Vec<Frame>>::new();
        loop {
            let frame = Frame::read(client)?;
            let stream = frame.stream();
            let is_last = frame.ends_stream();
            if frame.kind() != DATA {
                server.write_all(&frame.0)?;
                if frame.kind() == RESET {
                    self.note_answer(connection, stream);
                }
                continue;
            }
            calls.entry(stream).or_default().push(frame);
            if is_last {
                let frames = calls.remove(&stream).unwrap();
                // Five bytes precede the message of a call.
                let message = Vec::from_iter(
                    frames
                        .iter()
                        .flat_map(|Frame(bytes)| &bytes[HEAD..])
                        .skip(5)
                        .copied(),
                );
                self.admit(connection, stream, |prefix| {
                    Request::of_grpc(prefix, &message)
                })?;
                server.write_all(&Vec::from_iter(
                    frames.into_iter().flat_map(|Frame(bytes)| bytes),
                ))?;
            }
        }
    }

    fn pass_answers(
        &self,
        connection: u64,
        server: &TcpStream,
        mut client: &TcpStream,
    ) -> io::Result<()> {
        let mut server = BufReader::new(server);
        loop {
            let frame = Frame::read(&mut server)?;
            if frame.ends_stream() {
                self.note_answer(connection, frame.stream());
            }
            // The job may be dead, but the server still answers its other calls.
            let _ = client.write_all(&frame.0);
        }
    }
}

/// Lets a held job continue, also after a panic.
struct Release<'a>(&'a Watch);

impl Drop for Release<'_> {
    fn drop(&mut self) {
        self.0.update(|state| {
            if state.phase == Phase::Held {
                state.phase = Phase::Running;
            }
        });
    }
}

impl Gate for Watch {
    /// An error of either side only ends the connection.
    fn serve(&self, client: &TcpStream, server: &str) {
        let mut connection = 0;
        self.update(|state| {
            state.connections += 1;
            connection = state.connections;
            state
                .clients
                .insert(connection, client.try_clone().unwrap());
        });
        let server = &TcpStream::connect(server).unwrap();
        let _ = (client.set_nodelay(true), server.set_nodelay(true));
        let mut requests = BufReader::new(client);
        let is_grpc = requests.fill_buf().is_ok_and(|it| it.starts_with(b"PRI "));
        std::thread::scope(|scope| {
            scope.spawn(|| {
                let _ = if is_grpc {
                    self.pass_answers(connection, server, client)
                } else {
                    self.pass_rest_replies(connection, server, client)
                };
                let _ = client.shutdown(Shutdown::Both);
                self.update(|state| {
                    state.unanswered.retain(|(id, _)| *id != connection);
                    state.clients.remove(&connection);
                });
            });
            let _ = if is_grpc {
                self.pass_calls(connection, &mut requests, server)
            } else {
                self.pass_rest_requests(connection, &mut requests, server)
            };
            drop(self.wait_until(|state| state.unanswered.iter().all(|(id, _)| *id != connection)));
            let _ = server.shutdown(Shutdown::Both);
        });
    }
}

/// A frame of HTTP/2 with its head.
struct Frame(Vec<u8>);

impl Frame {
    fn read(from: &mut impl Read) -> io::Result<Self> {
        let mut bytes = vec![0; HEAD];
        from.read_exact(&mut bytes)?;
        let length = u32::from_be_bytes([0, bytes[0], bytes[1], bytes[2]]);
        bytes.resize(HEAD + length as usize, 0);
        from.read_exact(&mut bytes[HEAD..])?;
        Ok(Frame(bytes))
    }

    fn kind(&self) -> u8 {
        self.0[3]
    }

    fn stream(&self) -> u32 {
        u32::from_be_bytes(self.0[5..HEAD].try_into().unwrap())
    }

    fn ends_stream(&self) -> bool {
        self.kind() == RESET || matches!(self.kind(), DATA | HEADERS) && self.0[4] & 1 == 1
    }
}
