//! The sections of the guides, and their form in a terminal.

use super::guides::GUIDES;
use super::replace_links;

/// A heading, and the text up to the next one.
pub(super) struct Section {
    /// The path of its guide.
    pub path: &'static str,
    pub heading: &'static str,
    /// Whether the heading is that of the whole guide.
    pub is_title: bool,
    /// Markdown without links and tables.
    pub body: String,
}

impl Section {
    /// The name by which `maint explain` prints it, such as `nodes/add-a-node`. Two guides can have the same heading.
    pub fn name(&self) -> String {
        let guide = self.path.trim_end_matches(".md").trim_end_matches("/README").rsplit('/').next();
        let heading = self.heading.to_lowercase().replace('\'', "");
        let words: Vec<&str> =
            heading.split(|character: char| !character.is_alphanumeric()).filter(|word| !word.is_empty()).collect();
        format!("{}/{}", guide.unwrap_or_default(), words.join("-"))
    }
}

/// The sections of all guides, in order.
pub(super) fn all() -> Vec<Section> {
    GUIDES.iter().flat_map(|&(path, text)| split(path, text)).collect()
}

fn split(path: &'static str, text: &'static str) -> Vec<Section> {
    let mut sections: Vec<Section> = Vec::new();
    let (mut in_code, mut table_header) = (false, None);

    for line in text.lines().filter(|line| !line.starts_with("<!--") && !line.starts_with("|--")) {
        // In a block of code, `#` starts a comment.
        in_code ^= line.trim_start().starts_with("```");
        if !in_code && line.starts_with('#') {
            let (heading, is_title) = (line.trim_start_matches(['#', ' ']), sections.is_empty());
            sections.push(Section { path, heading, is_title, body: String::new() });
            continue;
        }

        let Some(Section { body, .. }) = sections.last_mut() else { continue };
        if in_code || !line.starts_with('|') {
            table_header = None;
            body.extend([line, "\n"]);
        } else if let Some(header) = table_header {
            body.push_str(&list_item(header, line));
        } else {
            table_header = Some(line);
        }
    }

    for section in &mut sections {
        section.body = replace_links(section.body.trim(), with_command);
    }
    sections
}

/// The text of a link, with the command that prints its page if that is a runbook.
fn with_command(label: &str, target: &str) -> String {
    let file = ["/operations/", "/reasons/"].iter().find_map(|folder| Some(target.split_once(folder)?.1));
    match file.and_then(|file| file.split_once(".md")) {
        Some((name, _)) if name != "README" => format!("{label} (`maint explain {name}`)"),
        _ => label.to_owned(),
    }
}

/// A row of a table as an item of a list, which can be wrapped.
fn list_item(header: &'static str, row: &'static str) -> String {
    let cells = |line: &'static str| line.trim_matches('|').split(" | ").map(str::trim);
    let mut lines = Vec::new();
    for (title, cell) in cells(header).zip(cells(row)).filter(|(_, cell)| !cell.is_empty()) {
        lines.push(if title.is_empty() { cell.to_owned() } else { format!("{title}: {cell}") });
    }
    format!("- {}\n", lines.join("\n  - "))
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_table_becomes_a_list_and_code_stays() {
        let text =
            "# A\n```sh\n# no heading\n```\n## B\n| You see | Do |\n|---|---|\n| smoke | [run](../reasons/R.md) |\n";
        let sections = super::split("a.md", text);
        let found: Vec<_> = sections.iter().map(|section| (section.heading, section.body.as_str())).collect();
        assert_eq!(
            found,
            [("A", "```sh\n# no heading\n```"), ("B", "- You see: smoke\n  - Do: run (`maint explain R`)")]
        );
    }

    #[test]
    fn each_section_has_a_name_of_its_own() {
        let mut names = std::collections::BTreeSet::new();
        for section in super::all() {
            assert!(names.insert(section.name()), "two sections are named {}", section.name());
        }
        assert!(names.contains("deploy/upgrade") && names.contains("nodes/add-a-node"), "{names:?}");
    }
}
