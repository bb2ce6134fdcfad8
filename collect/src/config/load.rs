//! A configuration with all files that it names.
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use trine_query::go::yaml;
use trine_query::rules::group::{Group, Language, ReadOptions, read_file};
use trine_store::model::signal::key_hash;

use super::check::Checker;
use super::faulty::{self, Sources};
use super::foreign::misplaced_file;
use super::notices::REMOTE_READ;
use super::{PrometheusConfig, RemoteWrites, ScrapeFile, entries, environment, foreign_file};

/// Size of the largest file that is read.
const FILE_BYTES_MAX: u64 = 64 << 20;

/// Files that the patterns of a configuration may match.
const FILES_MAX: usize = 10_000;

/// A configuration that can come into force.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Loaded {
    /// Every setting has its value, and the jobs of `scrape_config_files` are among the others.
    pub config: PrometheusConfig,
    pub rule_files: Vec<RuleFile>,
    pub remote_write: RemoteWrites,
    /// Parts of the configuration that have no effect.
    pub notices: Vec<String>,
    /// The notices about whole entries that do nothing. A node starts with them, but a check fails.
    pub idle_entries: Vec<String>,
    /// Jobs that cannot run, and the reasons. All other jobs can.
    pub unsupported: Vec<(String, String)>,
    /// Names of external labels whose values come from the environment.
    pub environment_labels: BTreeSet<String>,
    /// Hash of the texts of all files. 0 without a configuration.
    pub digest: u64,
}

/// A file that `rule_files` names.
#[derive(Clone, Debug, PartialEq)]
pub struct RuleFile {
    pub path: PathBuf,
    pub groups: Vec<Group>,
}

/// All errors of a configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoadError {
    pub errors: Vec<FileError>,
}

/// An error and its file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileError {
    pub path: PathBuf,
    pub error: yaml::Error,
}

impl fmt::Display for FileError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.path.display(), self.error)
    }
}

impl fmt::Display for LoadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut errors = self.errors.iter();
        errors.next().map_or(Ok(()), |error| error.fmt(f))?;
        errors.try_for_each(|error| write!(f, "\n{error}"))
    }
}

impl std::error::Error for LoadError {}

/// Reads a configuration, its rule files and its files with jobs.
pub fn load(path: &Path) -> Result<Loaded, LoadError> {
    let (loaded, errors) = load_parts(path);
    if errors.is_empty() { Ok(loaded) } else { Err(LoadError { errors }) }
}

/// The same without the rule files and the files with jobs that have errors. `None` if the configuration itself has one.
pub(crate) fn load_right_files(path: &Path) -> Option<Loaded> {
    let (loaded, errors) = load_parts(path);
    errors.iter().all(|error| error.path != path).then_some(loaded)
}

fn load_parts(path: &Path) -> (Loaded, Vec<FileError>) {
    let mut loader = Loader::default();
    let config = loader.config(path);
    let rule_files = loader.rule_files(&config.rule_files);
    let Loader { errors, remote_write, notices, idle_entries, environment_labels, digest, .. } = loader;
    let unsupported = unsupported(&config);
    (
        Loaded { config, rule_files, remote_write, notices, idle_entries, unsupported, environment_labels, digest },
        errors,
    )
}

/// Reads a configuration without the files that it names.
pub fn parse(bytes: Vec<u8>) -> Result<PrometheusConfig, Vec<yaml::Error>> {
    let text = yaml::decode(bytes).map_err(|error| vec![error])?;
    let (config, mut errors) = yaml::read_all::<PrometheusConfig>(&yaml::first_document(&text).0);
    let mut config = config.unwrap_or_default();
    let unread = lines(&errors);
    errors.extend(settle(&mut config, &unread, "", &mut BTreeMap::new()));
    if errors.is_empty() { Ok(config) } else { Err(errors) }
}

/// Gives every setting its value. `jobs` gets the file of each job.
fn settle(
    config: &mut PrometheusConfig,
    unread: &[u64],
    file: &str,
    jobs: &mut BTreeMap<String, String>,
) -> Vec<yaml::Error> {
    let mut checker = Checker::new(unread);
    checker.settle(config);
    checker.settle_jobs(&mut config.scrape_configs, &config.global, file, jobs);
    checker.into_errors()
}

fn lines(errors: &[yaml::Error]) -> Vec<u64> {
    errors.iter().map(|error| error.line).collect()
}

#[derive(Default)]
struct Loader {
    remote_write: RemoteWrites,
    errors: Vec<FileError>,
    notices: Vec<String>,
    idle_entries: Vec<String>,
    environment_labels: BTreeSet<String>,
    /// Files that patterns have matched so far.
    files: BTreeSet<PathBuf>,
    digest: u64,
}

impl Loader {
    fn config(&mut self, path: &Path) -> PrometheusConfig {
        let directory = path.parent().unwrap_or(Path::new(""));
        let text = self.text(path);
        let (mut config, unread) = self.document::<PrometheusConfig>(path, text.as_deref(), |config| {
            let alertmanagers = config.alerting.alertmanagers.iter_mut().map(|section| &mut section.discovery);
            config.scrape_configs.iter_mut().map(|job| &mut job.discovery).chain(alertmanagers).collect()
        });
        let mut jobs = BTreeMap::new();
        self.note(path, settle(&mut config, &unread, &path.display().to_string(), &mut jobs));
        self.expand_labels(&mut config);
        config.set_directory(directory);
        if config.remote_read.0 && text.as_deref().is_some_and(entries::has_remote_read) {
            self.idle_entries.push(REMOTE_READ.to_owned());
        }
        if let Some(text) = text.filter(|_| config.remote_write.0) {
            self.remote_write = RemoteWrites::read(&text, directory, config.global.metric_name_validation_scheme);
            self.notices.extend(self.remote_write.notices());
            for problem in self.remote_write.problems.clone() {
                self.note_idle(problem);
            }
        }
        self.notices.extend(config.ignored_sections());
        for path in self.matches(&config.scrape_config_files) {
            let text = self.text(&path);
            let (mut file, unread) = self.document::<ScrapeFile>(&path, text.as_deref(), |file| {
                file.scrape_configs.iter_mut().map(|job| &mut job.discovery).collect()
            });
            let mut checker = Checker::new(&unread);
            let name = path.display().to_string();
            checker.settle_jobs(&mut file.scrape_configs, &config.global, &name, &mut jobs);
            self.note(&path, checker.into_errors());
            let directory = path.parent().unwrap_or(Path::new(""));
            file.scrape_configs.iter_mut().for_each(|job| job.set_directory(directory));
            config.scrape_configs.append(&mut file.scrape_configs);
        }
        config
    }

    fn rule_files(&mut self, patterns: &[String]) -> Vec<RuleFile> {
        let mut files = Vec::new();
        for path in self.matches(patterns) {
            let Some(text) = self.text(&path) else { continue };
            match read_file(&text, Language::PromQl, ReadOptions::default()) {
                Ok(groups) => files.push(RuleFile { path, groups }),
                Err(errors) => self.note(&path, errors),
            }
        }
        files
    }

    /// Reads a document, and gives the lines of the fields that it could not read.
    fn document<T: DeserializeOwned + Default>(
        &mut self,
        path: &Path,
        text: Option<&str>,
        sources: Sources<T>,
    ) -> (T, Vec<u64>) {
        let Some(text) = text else { return (T::default(), vec![0]) };
        let (document, errors) = yaml::read_all::<T>(text);
        if let Some(document) = errors.first().and_then(|_| faulty::read_around(text, sources)) {
            return (document, Vec::new());
        }
        let lines = lines(&errors);
        let foreign = errors.first().and_then(|_| foreign_file(text).or_else(|| misplaced_file(text)));
        self.note(path, foreign.map_or(errors, |error| vec![error]));
        (document.unwrap_or_default(), lines)
    }

    /// Text of the first document of a file.
    fn text(&mut self, path: &Path) -> Option<String> {
        let text = read(path).and_then(yaml::decode);
        let text = text.map_err(|error| self.note(path, vec![error])).ok()?;
        self.digest = key_hash(&self.digest.to_string(), text.as_bytes());
        let (document, next) = yaml::first_document(&text);
        if let Some(line) = next {
            let path = path.display();
            self.note_idle(format!("{path}: the document that begins at line {line} has no effect"));
        }
        Some(document.into_owned())
    }

    /// Files that patterns match, each one once, in the order of the patterns and then of the names.
    fn matches(&mut self, patterns: &[String]) -> Vec<PathBuf> {
        let mut files = Vec::new();
        for pattern in patterns {
            match paths_of(pattern) {
                Ok(paths) => {
                    let room = FILES_MAX.saturating_sub(self.files.len());
                    let paths = paths.flatten().take(room + 1);
                    files.extend(paths.filter(|path| self.files.insert(path.clone())));
                }
                Err(error) => self.note(Path::new(pattern), vec![yaml::Error::new((0, 0), error.to_string())]),
            }
        }
        if self.files.len() > FILES_MAX {
            let why = format!("the configuration names more than {FILES_MAX} files");
            self.note(Path::new(patterns.first().map_or("", String::as_str)), vec![yaml::Error::new((0, 0), why)]);
            files.clear();
        }
        files
    }

    fn expand_labels(&mut self, config: &mut PrometheusConfig) {
        for (label, value) in &mut config.global.external_labels {
            *value = environment::expand(value, |name| {
                self.environment_labels.insert(label.clone());
                let variable = std::env::var(name).unwrap_or_default();
                if variable.is_empty() {
                    self.notices.push(format!("the environment variable {name} of an external label is empty"));
                }
                variable
            });
        }
    }

    fn note_idle(&mut self, notice: String) {
        self.notices.push(notice.clone());
        self.idle_entries.push(notice);
    }

    fn note(&mut self, path: &Path, errors: Vec<yaml::Error>) {
        self.errors.extend(errors.into_iter().map(|error| FileError { path: path.to_owned(), error }));
    }
}

/// Go has no `**`, and negates a class by `^`.
pub(super) fn paths_of(pattern: &str) -> Result<glob::Paths, glob::PatternError> {
    glob::glob(&pattern.replace("**", "*").replace("[^", "[!"))
}

fn read(path: &Path) -> Result<Vec<u8>, yaml::Error> {
    let mut bytes = Vec::new();
    let file = File::open(path).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes));
    file.map_err(|error| yaml::Error::new((0, 0), error.to_string()))?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        return Err(yaml::Error::new((0, 0), format!("the file is larger than {} MiB", FILE_BYTES_MAX >> 20)));
    }
    Ok(bytes)
}

/// Jobs and groups of Alertmanagers that Trine cannot serve, and the reasons.
fn unsupported(config: &PrometheusConfig) -> Vec<(String, String)> {
    let jobs = config.scrape_configs.iter().filter_map(|job| Some((job.job_name.clone(), job.reason()?)));
    let sections = config.alerting.alertmanagers.iter().enumerate();
    let sections = sections.filter_map(|(position, s)| Some((format!("alertmanagers {}", position + 1), s.reason()?)));
    jobs.chain(sections).collect()
}
