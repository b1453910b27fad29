//! `health`, `config`, `completions`, `man`, `sandbox`, `demo`.

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;

use serde_json::{Value, json};

use super::super::config::Purpose;
use super::{CommandContext, CommandOutcome, connect};
use crate::cli::flags::pages;
use crate::cli::flags::tools::{CompletionsArgs, DemoArgs, ManArgs, SandboxArgs};
use crate::commands;
use crate::count::counted;
use crate::disk;
use crate::error::{Error, IoContext, Kind, Result};
use crate::sandbox::{Sandbox, Settings};

pub(super) async fn health(run: &CommandContext) -> Result<CommandOutcome> {
    let connected = run.connect(Purpose::Read)?;
    let session = run.read_only_session()?;
    let plan = crate::live::health::health(&session, &connected.connection).await?;
    let plan = run.screen.with_origin(&plan);
    run.print_plan("health", &plan)?;
    Ok(CommandOutcome::default())
}

pub(super) fn show_config(run: &CommandContext) -> Result<CommandOutcome> {
    let rows =
        connect::setting_rows_with_origins(&run.line.globals, &run.environment, &run.profile()?)?;
    let rows = rows
        .into_iter()
        .map(|row| row.into_iter().map(Value::from).collect())
        .collect();
    run.print_rows("setting", &["setting", "value", "origin"], rows)?;
    Ok(CommandOutcome::default())
}

pub(super) fn completions(run: &CommandContext, args: &CompletionsArgs) -> Result<CommandOutcome> {
    print_script_or_manual(run, &pages::completions(args.shell)?)
}

/// Prints a script or a manual page.
fn print_script_or_manual(run: &CommandContext, bytes: &[u8]) -> Result<CommandOutcome> {
    print_text(run, String::from_utf8_lossy(bytes).trim_end())?;
    Ok(CommandOutcome::default())
}

fn print_text(run: &CommandContext, text: &str) -> Result<()> {
    run.screen
        .data_of("text", || text.to_owned(), json!({"text": text}))
}

pub(super) fn manual(run: &CommandContext, args: &ManArgs) -> Result<CommandOutcome> {
    if let Some(folder) = &args.output_dir {
        let count = pages::write_manuals(folder)?;
        run.screen.note(&format!(
            "wrote {} to `{}`",
            counted(count as u64, "manual page"),
            folder.display()
        ));
        return Ok(CommandOutcome::default());
    }
    print_script_or_manual(run, &pages::manual(&args.command)?)
}

/// Runs the sandbox until a signal arrives.
pub(super) async fn sandbox(run: &CommandContext, args: &SandboxArgs) -> Result<CommandOutcome> {
    let stop = super::signals::register_stop_handle(Some(std::time::Duration::ZERO))?;
    let grpc_port = args.grpc_port.unwrap_or(match args.port {
        0 => 0,
        _ => 50051,
    });
    let settings = Settings {
        port: args.port,
        grpc_port,
        ..Settings::default()
    };
    let sandbox = Sandbox::start(settings)
        .await
        .doing(|| format!("cannot listen on ports {} and {grpc_port}", args.port))?;
    if args.objects > 0 {
        sandbox.store().fill("Article", args.objects, args.dims, 1);
    }
    let url = sandbox.url();
    let grpc_url = sandbox.grpc_url();
    run.screen.data_of(
        "sandbox",
        || format!("{url}\n{grpc_url} (gRPC)"),
        json!({"url": url, "grpc_url": grpc_url}),
    )?;
    stop.asked().await;
    sandbox.stop().await;
    Ok(CommandOutcome::default())
}

/// The path of a temporary folder that nobody can guess.
fn random_temp_folder_path() -> PathBuf {
    let name = format!("elysiactl-demo-{}", uuid::Uuid::new_v4().simple());
    std::env::temp_dir().join(name)
}

/// The minimum number of objects in the demo. With fewer, its backup could end before it is killed.
const FEWEST_DEMO_OBJECTS: usize = 10_000;

pub(super) async fn demo(run: &CommandContext, args: &DemoArgs) -> Result<CommandOutcome> {
    // A debug build is much slower, so by default it takes as few objects as it can.
    let objects = if cfg!(debug_assertions) && run.line.given_flag_values("objects").is_none() {
        FEWEST_DEMO_OBJECTS
    } else {
        args.objects
    };
    if objects < FEWEST_DEMO_OBJECTS {
        return Err(Error::new(
            Kind::Usage,
            "the demo needs at least 10,000 objects, so that the backup is long enough to be killed",
        ));
    }
    let (folder, is_kept) = match &args.keep {
        Some(folder) => (folder.clone(), true),
        None => (random_temp_folder_path(), false),
    };
    let doing = || format!("cannot create `{}`", folder.display());
    if is_kept {
        disk::make_folders(&folder).doing(doing)?
    } else {
        // The folder must be new, and accessible only by this user.
        DirBuilder::new().mode(0o700).create(&folder).doing(doing)?
    }
    let say = |line: &str| {
        // A closed pipe is not an error.
        let _ = print_text(run, line);
    };
    let outcome = commands::demo(objects, &folder, &say).await;
    if !is_kept {
        std::fs::remove_dir_all(&folder)
            .doing(|| format!("cannot remove `{}`", folder.display()))?;
    }
    outcome.map(|()| CommandOutcome::default())
}
