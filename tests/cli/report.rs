//! `--report html`: a page that shows all runs of a job and can be trusted with any text.

use std::path::{Path, PathBuf};
use std::process::Command;

use elysiactl::sandbox::{Fault, Rule, When};
use serde_json::json;
use support::program::{Ended, Exit, Moment, World};

/// The path that the run names, and the page.
#[track_caller]
fn page(ended: &Ended) -> (PathBuf, String) {
    let line = ended
        .stderr
        .lines()
        .find_map(|line| line.strip_prefix("report: "));
    let path = PathBuf::from(line.unwrap_or_else(|| panic!("no report: {ended:#?}")));
    let page = std::fs::read_to_string(&path).unwrap();
    (path, page)
}

/// A backup that is killed, meets an outage, and is resumed to its end.
fn killed_and_resumed(world: &World) -> Ended {
    let words = "col backup Article -o out --batch-size 40 --workers 1 --report html";
    let pages = "/v1/objects?class=Article&limit=40";
    world.run_killed(words, 3, ("GET", pages), Moment::Before);
    world.sandbox.faults().clear();
    let away = Fault::Status {
        status: 503,
        retry_after: None,
        body: "<script>document.title='hacked'</script>".to_owned(),
    };
    let rule = Rule::new("GET", pages, When::Nth(2..=2), away);
    world.sandbox.faults().add(rule);
    world.run(&format!("{words} --resume"))
}

#[test]
fn the_report_of_a_backup_shows_every_run_and_lies_beside_the_archive() {
    let world = World::with_objects(230);
    let ended = killed_and_resumed(&world).succeeds();
    let (path, page) = page(&ended);
    let archive = ended.path();
    let name = format!(
        ".{}.report.html",
        archive.file_name().unwrap().to_str().unwrap()
    );
    assert_eq!(path.file_name().unwrap().to_str(), Some(name.as_str()));
    assert_eq!(path.parent().unwrap(), Path::new(&world.at("out")));
    for words in [
        "Backup of <span class=\"name\">Article</span>",
        "<td>killed, or the machine stopped</td>",
        "<td>exit code 0: done</td>",
        "Failed requests",
        "What cannot be restored",
    ] {
        assert!(page.contains(words), "{words}: {page}");
    }
    assert!(!page.contains("<script"), "{page}");
    let job = world.jobs().pop().unwrap().job;
    let in_folder = world.state_dir().join(format!("jobs/{job}/report.html"));
    assert_eq!(std::fs::read_to_string(in_folder).unwrap(), page);
}

#[test]
fn an_unfinished_job_has_a_report_that_says_so() {
    let world = World::with_objects(230);
    let pages = "/v1/objects?class=Article&limit=40";
    let rule = Rule::new("GET", pages, When::Nth(3..=1_000), Fault::ResetBefore);
    world.sandbox.faults().add(rule);
    let words = "col backup Article -o out --batch-size 40 --workers 1 --report html";
    let ended = world
        .run(&format!("{words} --retry-for 1ms --json"))
        .exits(Exit::Exhausted);
    let summary = ended.json().pop().unwrap();
    let path = summary["report_files"][0].as_str().expect("a report");
    let page = std::fs::read_to_string(path).unwrap();
    let job = world.unfinished().unwrap();
    assert!(page.contains("(exit code 5)"), "{page}");
    assert!(
        page.contains(&format!("elysiactl jobs resume {job}")),
        "{page}"
    );
    assert!(world.archives("out").is_empty());
}

/// A document whose ids, reasons and names are markup.
fn hostile(world: &World) -> Ended {
    let name = "<img src=x onerror=document.title='hacked'>.json";
    let id = "<script>document.title='hacked'</script>";
    let definition =
        json!({"class": "Page", "properties": [{"name": "title", "dataType": ["text"]}]});
    let object = |id: &str| json!({"id": id, "class": "Page", "properties": {"title": id}});
    let good = object("00000000-0000-0000-0000-000000000001");
    let document = json!({"metadata": {}, "schema": definition, "objects": [good, object(id)]});
    std::fs::write(world.at(name), document.to_string()).unwrap();
    let mut command = world.command("col restore --report html");
    command.arg(world.at(name));
    support::program::start(command).wait()
}

#[test]
fn markup_in_names_ids_and_reasons_stays_text() {
    let world = World::with_objects(0);
    let (_, page) = page(&hostile(&world).exits(Exit::Incomplete));
    assert!(page.contains("&lt;script&gt;document.title="), "{page}");
    assert!(page.contains("&lt;img src=x onerror="), "{page}");
    assert!(
        !page.contains("<script") && !page.contains("<img"),
        "{page}"
    );
}

/// What a browser makes of a page: its title and its width in a window of this width, as text.
fn in_browser(folder: &Path, page: &str, width: u32) -> String {
    let text = serde_json::to_string(page).unwrap().replace('<', "\\u003c");
    // The frame has the page's own rules: no scripts. The outer page may look into it.
    let outer = format!(
        "<!doctype html><body><iframe style='width:{width}px;height:900px;border:0'></iframe><script>\
         const frame = document.querySelector('iframe'); frame.srcdoc = {text};\
         frame.onload = () => {{ const page = frame.contentDocument;\
         document.body.textContent = JSON.stringify({{title: page.title, outer: document.title,\
         fits: page.documentElement.scrollWidth <= page.documentElement.clientWidth}}) }}</script>"
    );
    let file = folder.join(format!("frame{width}.html"));
    std::fs::write(&file, outer).unwrap();
    let mut browser = Command::new("chromium");
    browser
        .args([
            "--headless",
            "--disable-gpu",
            "--no-first-run",
            "--disable-background-networking",
        ])
        .args([
            "--disable-component-update",
            "--disable-sync",
            "--virtual-time-budget=5000",
        ])
        .arg(format!(
            "--user-data-dir={}",
            folder.join("profile").display()
        ))
        .args(["--dump-dom", &format!("file://{}", file.display())]);
    // Chromium does not start for root otherwise.
    if rustix::process::geteuid().is_root() {
        browser.arg("--no-sandbox");
    }
    let output = browser.output().expect("chromium");
    String::from_utf8(output.stdout).unwrap()
}

#[test]
#[ignore = "needs chromium: cargo test --test cli -- --ignored report"]
fn a_browser_shows_the_page_without_running_anything_in_it() {
    let world = World::with_objects(230);
    let (_, backup) = page(&killed_and_resumed(&world));
    let (_, restore) = page(&hostile(&world));
    for (page, title) in [(backup, "Backup of Article"), (restore, "Restore of Page")] {
        for width in [360, 1_200] {
            let shown = in_browser(world.path(), &page, width);
            assert!(
                shown.contains(&format!("\"title\":\"{title}\",\"outer\":\"\"")),
                "{shown}"
            );
            // Wide tables scroll by themselves, not the page.
            assert!(shown.contains("\"fits\":true"), "{width}: {shown}");
        }
    }
}
