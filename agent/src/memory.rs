//! The memory that this process may use: the smallest of the machine's and its control groups' limits (v2 and v1).
use std::fs;
use std::path::Path;

/// Limits of a control group's directory, v2: the kernel slows the group down at `memory.high` and ends it at `memory.max`.
const V2_FILES: [&str; 2] = ["memory.max", "memory.high"];
const V1_FILES: [&str; 1] = ["memory.limit_in_bytes"];

/// Bytes, from the system; 1 GiB where it tells nothing.
pub fn limit_bytes() -> u64 {
    known_limit_bytes().unwrap_or(1 << 30)
}

/// The limit in bytes, if the system tells any.
pub fn known_limit_bytes() -> Option<u64> {
    let machine = fs::read_to_string("/proc/meminfo").ok().and_then(|text| machine_bytes(&text));
    let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let group = group_bytes(Path::new("/sys/fs/cgroup"), &groups);
    [group, machine].into_iter().flatten().min()
}

fn machine_bytes(meminfo: &str) -> Option<u64> {
    let line = meminfo.lines().find(|l| l.starts_with("MemTotal:"))?;
    line.split_whitespace().nth(1)?.parse::<u64>().ok().map(|kib| kib * 1024)
}

/// Smallest limit of the control groups that `/proc/self/cgroup` lists, with their parents. `root` is where they are mounted.
fn group_bytes(root: &Path, groups: &str) -> Option<u64> {
    let least = |line: &str| {
        let mut fields = line.splitn(3, ':');
        let (_, controllers, path) = (fields.next()?, fields.next()?, fields.next()?);
        if controllers.is_empty() {
            return least_bytes(root, path, &V2_FILES);
        }
        let is_memory = controllers.split(',').any(|c| c == "memory");
        if is_memory { least_bytes(&root.join("memory"), path, &V1_FILES) } else { None }
    };
    groups.lines().filter_map(least).min()
}

/// Smallest limit from the group at `path` up to `root`. A container may see its own group as the root.
fn least_bytes(root: &Path, path: &str, files: &[&str]) -> Option<u64> {
    let own = root.join(path.trim_start_matches('/'));
    let limit = |file| fs::read_to_string(file).ok()?.trim().parse::<u64>().ok();
    let groups = own.ancestors().take_while(|group| group.starts_with(root));
    // Without a limit, v2 says "max", and v1 a number near i64::MAX.
    groups.flat_map(|group| files.iter().filter_map(move |file| limit(group.join(file)))).filter(|v| *v < 1 << 60).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_machine() {
        assert_eq!(machine_bytes("MemTotal:       24 kB\nMemFree: 1 kB\n"), Some(24 * 1024));
        assert_eq!(machine_bytes("nothing"), None);
    }

    #[test]
    fn the_smallest_limit_of_all_groups_counts() {
        let root = tempfile::tempdir().unwrap();
        let write = |file: &str, text: &str| {
            let file = root.path().join(file);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, text).unwrap();
        };
        write("pods/memory.max", "400\n");
        write("pods/one/memory.max", "max\n");
        write("pods/one/memory.high", "300\n");
        write("memory/docker/x/memory.limit_in_bytes", "200\n");
        write("memory/memory.limit_in_bytes", "9223372036854771712\n");
        for (groups, bytes) in [
            ("0::/pods/one\n", Some(300)),
            ("0::/pods/two\n", Some(400)),
            ("0::/\n", None),
            ("12:cpu,cpuacct:/docker/x\n5:memory:/docker/x\n", Some(200)),
            ("5:memory:/\n", None),
            ("5:memory:/docker/x\n0::/pods/one\n", Some(200)),
            ("", None),
            ("broken", None),
        ] {
            assert_eq!(group_bytes(root.path(), groups), bytes, "{groups}");
        }
    }
}
