//! `su` and `sudo` can leave `HOME` at a folder that the user may not enter.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;

use support::object_store::ObjectStore;
use support::program::{Exit, World, start};

#[test]
#[ignore = "thorough"]
fn the_hint_for_settings_in_a_closed_home_names_the_variable() {
    let world = World::with_objects(0);
    let store = ObjectStore::start();
    let home = world.at("home");
    fs::create_dir(&home).unwrap();
    fs::set_permissions(&home, Permissions::from_mode(0o600)).unwrap();
    for (config, file) in [
        (String::new(), "config.toml"),
        (world.at("config"), ".aws/config"),
    ] {
        let mut command = world.command("");
        if rustix::process::geteuid().is_root() {
            // Without its capabilities, root obeys the mode of a folder.
            let program = command.get_program().to_owned();
            command = world.command_of("setpriv");
            command
                .args(["--bounding-set=-all", "--inh-caps=-all"])
                .arg(program);
        }
        command.args(["col", "backup", "Article", "-o", "s3://backups/a"]);
        command
            .envs(store.environment())
            .env("HOME", &home)
            .env("XDG_CONFIG_HOME", config);
        let ended = start(command).wait().exits(Exit::Failed);
        let says = |words| ended.stderr.contains(words);
        assert!(
            says(file) && says("set `HOME`") && !says("chown"),
            "{ended:#?}"
        );
    }
}
