//! Searches the files of nodes for a text, to show that an erasure has removed it.

use std::io::Read;
use std::path::Path;
use std::process::Command;

/// Returns whether a file in or at `path` has this text, either literally or within a zstd frame.
pub fn is_on_disk(path: &Path, text: &str) -> bool {
    Command::new("grep").args(["-rqsF", text]).arg(path).status().unwrap().success() || is_in_a_frame(path, text)
}

fn is_in_a_frame(path: &Path, text: &str) -> bool {
    // Nodes remove files meanwhile, so errors are expected.
    let found =
        Command::new("grep").env("LC_ALL", "C").args(["-rsaboZP", r"\x28\xb5\x2f\xfd"]).arg(path).arg("-H").output();
    String::from_utf8_lossy(&found.unwrap().stdout).lines().any(|line| {
        let (file, rest) = line.split_once('\0').unwrap();
        let offset = rest.split_once(':').unwrap().0.parse().unwrap();
        frame_at(Path::new(file), offset).is_ok_and(|content| String::from_utf8_lossy(&content).contains(text))
    })
}

fn frame_at(path: &Path, offset: u64) -> std::io::Result<Vec<u8>> {
    let mut file = std::fs::File::open(path)?;
    std::io::Seek::seek(&mut file, std::io::SeekFrom::Start(offset))?;
    let mut content = Vec::new();
    zstd::Decoder::new(file)?.single_frame().read_to_end(&mut content)?;
    Ok(content)
}

#[test]
fn a_text_is_found_within_a_frame() {
    let directory = tempfile::tempdir().unwrap();
    let frame = zstd::bulk::compress("the secret-a, the secret-b, the secret-c".repeat(9).as_bytes(), 1).unwrap();
    assert!(!String::from_utf8_lossy(&frame).contains("secret-c"));
    std::fs::write(directory.path().join("file"), [b"before\n", &frame[..], b"after"].concat()).unwrap();
    assert!(is_on_disk(directory.path(), "secret-c") && !is_on_disk(directory.path(), "secret-d"));
}
