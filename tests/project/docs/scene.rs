//! What the commands of a page find: two servers, a bucket, an empty home, and the functions of `scene.sh`.
//!
//! The scene `production` is that of the stories. Its servers have an API key and roles.

use std::path::Path;
use std::process::{Command, Stdio};

use elysiactl::sandbox::{Settings, sample_id};
use support::object_store::{BUCKET, ObjectStore};
use support::program::World;

use crate::docs::link::Link;
use crate::docs::pages;
use crate::docs::production::{self, Production};

pub struct Scene {
    main: World,
    /// An empty server.
    spare: World,
    bucket: ObjectStore,
    /// The addresses of `main`, or of a link to it.
    url: String,
    grpc_url: String,
    production: Option<Production>,
}

impl Scene {
    /// The scene with this `name`, which the line `<!--new-scene:NAME-->` of the `page` has chosen.
    pub fn of(page: &Path, name: &str) -> Scene {
        let production = (name == "production").then(Production::start);
        let has_key = name == "key" || production.is_some();
        let main = World::new(Settings {
            api_key: has_key.then(|| production::API_KEY.to_owned()),
            modules: vec!["text2vec-ollama".to_owned()],
            ..Settings::default()
        });
        let store = main.store();
        let spare = World::new(Settings::default());
        let is_large = matches!(name, "large" | "flaky-link");
        store.fill("Article", if is_large { 2_000 } else { 300 }, 64, 1);
        let mut url = main.sandbox.url();
        let mut grpc_url = main.sandbox.grpc_url();
        match name {
            "alias" => store.add_alias("Live", "Article"),
            "unindexed" => store.unindex("Article", "", &[sample_id("Article", 1, 0)], None),
            "flaky-link" => {
                let link = Link::default();
                url = link.url_of(main.sandbox.addr());
                grpc_url = link.url_of(main.sandbox.grpc_addr());
            }
            "production" => store.enable_roles(),
            "plain" | "large" | "key" => {}
            _ => panic!("{}: there is no scene `{name}`", page.display()),
        }
        // The page's first block of Python is the file `script.py`.
        let text = std::fs::read_to_string(page).unwrap();
        if let Some((_, rest)) = text.split_once("```python\n") {
            std::fs::write(main.at("script.py"), rest.split("```").next().unwrap()).unwrap();
        }
        Scene {
            main,
            spare,
            bucket: ObjectStore::start(),
            url,
            grpc_url,
            production,
        }
    }

    /// Each address as the pages write it, and as it is here.
    fn addresses(&self) -> Vec<(&'static str, String)> {
        let mut all = vec![
            ("http://localhost:8080", self.url.clone()),
            ("http://localhost:50051", self.grpc_url.clone()),
            ("http://spare:8080", self.spare.sandbox.url()),
            ("http://spare:50051", self.spare.sandbox.grpc_url()),
            ("s3://my-bucket", format!("s3://{BUCKET}")),
            ("/home/me", self.main.path().display().to_string()),
        ];
        if let Some(production) = &self.production {
            // The sort keeps these in front, so the output calls the main server `prod`.
            all.splice(..0, production.addresses(&self.main, &self.bucket));
        }
        // One port may be the start of another.
        all.sort_by_key(|(_, here)| std::cmp::Reverse(here.len()));
        all
    }

    /// Runs a script with bash, and returns its standard output.
    pub fn run(&self, script: &str) -> String {
        let home = self.main.path();
        let addresses = self.addresses();
        let functions = pages::root().join("tests/project/docs/scene.sh");
        let mut script = std::fs::read_to_string(functions).unwrap() + script;
        for (shown, here) in &addresses {
            script = script.replace(shown, here);
        }
        std::fs::write(home.join("page.sh"), script).unwrap();
        let bin = home.join("bin");
        let program = self.main.command("");
        std::fs::create_dir(&bin).unwrap();
        std::os::unix::fs::symlink(program.get_program(), bin.join("elysiactl")).unwrap();
        let path = std::env::var("PATH").unwrap_or_default();
        let variables = program.get_envs();
        let ended = Command::new("bash")
            .arg("page.sh")
            .current_dir(home)
            .env_clear()
            .envs(variables.filter_map(|(name, value)| Some((name, value?))))
            .envs(self.bucket.environment())
            .env("BUCKET_FOLDER", self.bucket.file(""))
            .env("TEST_DATA", pages::root().join("tests/data"))
            .env("WEAVIATE_URL", &self.url)
            .env("WEAVIATE_GRPC_URL", &self.grpc_url)
            .env("PATH", format!("{}:{path}", bin.display()))
            .stdin(Stdio::null())
            .output()
            .unwrap();
        let mut text = String::from_utf8_lossy(&ended.stdout).into_owned();
        // The line for cron names the program by its real path.
        let real = std::fs::canonicalize(program.get_program()).unwrap();
        for path in [format!("'{}'", real.display()), real.display().to_string()] {
            text = text.replace(&path, "/home/me/bin/elysiactl");
        }
        for (shown, here) in &addresses {
            text = text.replace(here.as_str(), shown);
        }
        text
    }
}
