//! Renders a manual page from a clap definition, followed by the handwritten sections.

use std::io;

use clap::{Arg, Command};
use clap_mangen::Man;
use ecconfigd_base::help::{self, EXAMPLES, EXIT_STATUS};

const MANUAL: &str = "Momentum Administration";

/// Renders the page for section 8 of the manual.
pub fn page(command: Command, handwritten: &str) -> io::Result<Vec<u8>> {
    let name = command.get_name().to_uppercase();
    let mut command = command.disable_help_subcommand(true);
    command.build();
    let mut subcommands: Vec<&Command> =
        command.get_subcommands().filter(|subcommand| !subcommand.is_hide_set()).collect();
    subcommands.sort_by_key(|subcommand| subcommand.get_display_order());
    let subcommands: Vec<Command> = subcommands.into_iter().flat_map(leaves).cloned().collect();
    let usage = usage(&command, &subcommands);
    // An empty date would be omitted, which would shift the following fields of the title line.
    let man = Man::new(command.clone().override_usage(usage)).title(name).section("8").date(" ");
    let man = man.manual(MANUAL);

    let mut page = Vec::new();
    man.render_title(&mut page)?;
    // Turn off hyphenation, because readers copy paths and commands. Some man macros restore it from the HY register.
    page.extend_from_slice(b".nr HY 0\n.nh\n");
    man.render_name_section(&mut page)?;
    man.render_synopsis_section(&mut page)?;
    man.render_description_section(&mut page)?;
    examples(&command, &mut page);
    man.render_options_section(&mut page)?;
    if !subcommands.is_empty() {
        page.extend_from_slice(b".SH COMMANDS\n");
        subcommands.iter().try_for_each(|subcommand| section(subcommand, &mut page))?;
    }
    let (handwritten, see_also) =
        handwritten.split_at(handwritten.find(".SH SEE ALSO").unwrap_or(handwritten.len()));
    page.extend_from_slice(handwritten.as_bytes());
    if !handwritten.contains(".SH EXIT STATUS") {
        exit_status(&command, &mut page);
    }
    page.extend_from_slice(see_also.as_bytes());
    Ok(tidy(&page))
}

/// The command itself, unless it requires a subcommand, and its subcommands.
fn leaves(command: &Command) -> Vec<&Command> {
    let itself = Some(command).filter(|command| !command.is_subcommand_required_set());
    let others =
        command.get_subcommands().filter(|sub| sub.get_name() != "help" && !sub.is_hide_set());
    itself.into_iter().chain(others).collect()
}

/// Removes empty lines, which roff does not ignore, and the definitions that clap_mangen repeats in each section.
fn tidy(page: &[u8]) -> Vec<u8> {
    let is_definition = |line: &[u8]| line.starts_with(b".ie ") || line.starts_with(b".el ");
    let lines = page.split_inclusive(|&byte| byte == b'\n').enumerate();
    let wanted =
        lines.filter(|(number, line)| *line != b"\n" && (*number < 2 || !is_definition(line)));
    wanted.flat_map(|(_, line)| line).copied().collect()
}

/// Appends a subcommand's subsection. clap_mangen would generate a separate page for it.
fn section(subcommand: &Command, page: &mut Vec<u8>) -> io::Result<()> {
    page.extend_from_slice(format!(".SS \"{}\"\n", escaped(&synopsis(subcommand))).as_bytes());
    let about = subcommand.get_long_about().or(subcommand.get_about()).unwrap_or_default();
    let about = Command::new("about").long_about(about.clone());
    let arguments = own_arguments(subcommand).cloned();
    let options = Command::new("options").disable_help_flag(true).args(arguments);
    body(page, |text| Man::new(about).render_description_section(text))?;
    body(page, |text| Man::new(options).render_options_section(text))?;
    examples(subcommand, page);
    Ok(())
}

/// Appends the examples from the command's `--help`.
fn examples(command: &Command, page: &mut Vec<u8>) {
    let examples = help::section(command, EXAMPLES);
    if !examples.is_empty() {
        // groff would turn a plain apostrophe into a typographic one, which breaks copy and paste.
        let lines = escaped(&examples.join("\n").replace('\\', "\\e")).replace('\'', "\\(aq");
        page.extend(format!(".PP\n{EXAMPLES}\n.RS 4\n.nf\n{lines}\n.fi\n.RE\n").bytes());
    }
}

/// Appends the exit codes from the command's `--help`.
fn exit_status(command: &Command, page: &mut Vec<u8>) {
    let lines = help::section(command, EXIT_STATUS);
    if !lines.is_empty() {
        page.extend_from_slice(b".SH EXIT STATUS\n");
    }
    for (code, meaning) in lines.iter().filter_map(|line| line.split_once("  ")) {
        page.extend(format!(".TP\n.B {code}\n{}\n", escaped(meaning)).bytes());
    }
}

/// Appends a section without its heading.
fn body(
    page: &mut Vec<u8>,
    render: impl FnOnce(&mut dyn io::Write) -> io::Result<()>,
) -> io::Result<()> {
    let mut text = Vec::new();
    render(&mut text)?;
    let lines = text.split_inclusive(|&byte| byte == b'\n');
    page.extend(lines.filter(|line| !line.starts_with(b".SH")).flatten());
    Ok(())
}

/// One synopsis line per subcommand, and one for the command itself unless it requires a subcommand.
fn usage(command: &Command, subcommands: &[Command]) -> String {
    let itself = Some(command).filter(|command| !command.is_subcommand_required_set());
    itself.into_iter().chain(subcommands).map(synopsis).collect::<Vec<_>>().join("\n")
}

/// Such as `ecconfigd passwd [--role ROLE] NAME`.
fn synopsis(command: &Command) -> String {
    let name = command.get_bin_name().unwrap_or(command.get_name()).to_owned();
    let is_shown = |arg: &&Arg| !arg.is_positional() && !arg.is_hide_set();
    let options = own_arguments(command).filter(is_shown).map(word);
    let positionals = command.get_positionals().map(word);
    [name].into_iter().chain(options).chain(positionals).collect::<Vec<_>>().join(" ")
}

fn word(arg: &Arg) -> String {
    let takes_value = arg.get_num_args().is_some_and(|range| range.takes_values());
    let value = arg.get_value_names().filter(|_| takes_value).map(|names| names.join(" "));
    let long = arg.get_long().map(|long| format!("--{long}"));
    let word = long.into_iter().chain(value).collect::<Vec<_>>().join(" ");
    let is_list = arg.get_num_args().is_some_and(|range| range.max_values() > 1);
    let word = if is_list { format!("{word}...") } else { word };
    if arg.is_required_set() { word } else { format!("[{word}]") }
}

/// The command's arguments, excluding help, version and inherited global options.
fn own_arguments(command: &Command) -> impl Iterator<Item = &Arg> {
    let is_subcommand = command.get_bin_name().is_some_and(|name| name.contains(' '));
    command.get_arguments().filter(move |arg| {
        let name = arg.get_id().as_str();
        !(name == "help" || name == "version" || is_subcommand && arg.is_global_set())
    })
}

/// Literal hyphens must be written as `\-` in roff.
fn escaped(text: &str) -> String {
    text.replace('-', "\\-")
}
