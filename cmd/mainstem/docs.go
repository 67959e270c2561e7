package main

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"mainstem/cmd/mainstem/cli"
	"mainstem/docs"
	"mainstem/httpapi/manual"
	"mainstem/httpapi/problem"
	"mainstem/node/settings"
)

func docsCommand() *cobra.Command {
	var search bool
	var site string
	command := &cobra.Command{
		Use:   "docs [PAGE | WORD...]",
		Short: "Search the manual, or print a page such as docs/guides/tls.md",
		Long: "Print a page of the manual as Markdown, or list the pages. PAGE is a path from a message or a link, or only the name " +
			"of the file. With #SECTION, the command prints one section. A node serves the same pages at /docs/.\n\n" +
			"If no page has the name, the command searches the headings and the text, and lists the sections that have all words.\n\n" +
			"`mainstem docs man DIRECTORY` writes the man pages.",
		Example: "  mainstem docs\n  mainstem docs tutorial\n  mainstem docs docs/runbooks/NoLeader.md\n" +
			"  mainstem docs 'tls#between-nodes'\n  mainstem docs pagination\n  mainstem docs --site public",
		ValidArgsFunction: func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
			return docs.Pages(), cobra.ShellCompDirectiveNoFileComp
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			out, writesSite := cmd.OutOrStdout(), cmd.Flags().Changed("site")
			switch {
			case writesSite && (site == "" || search || len(args) > 0):
				return errors.New("--site needs a directory and nothing else, such as: mainstem docs --site public")
			case writesSite:
				return manual.WriteSite(site)
			case len(args) == 0:
				return listPages(out)
			case !search && len(args) == 2 && args[0] == "man":
				return cli.WriteManPages(cmd.Root(), buildVersion(), args[1])
			case search || len(args) > 1:
				return searchPages(out, strings.Join(args, " "))
			}
			page, err := pageOf(cmd.Root(), args[0])
			isPath := strings.Contains(args[0], ".md") || strings.HasPrefix(args[0], "docs/")
			if errors.Is(err, docs.ErrNoPage) && !isPath {
				return searchPages(out, args[0])
			}
			if err != nil {
				return err
			}
			_, err = io.WriteString(out, page)
			return err
		},
	}
	command.Flags().BoolVar(&search, "search", false, "search also if a page has this name")
	command.Flags().StringVar(&site, "site", "", "write the manual as a static web site to this `DIRECTORY`, which must be new, empty or an earlier site")
	return command
}

func searchPages(out io.Writer, query string) error {
	found := docs.Search(docs.Passages(), query)
	if len(found) == 0 {
		return fmt.Errorf("the manual has no page with %q; try fewer or shorter words, or list the pages with `mainstem docs`", query)
	}
	var b strings.Builder
	for _, p := range found {
		target, title := p.Page, p.Title
		if p.Anchor != "" {
			target, title = target+"#"+p.Anchor, title+" > "+p.Heading
		}
		fmt.Fprintf(&b, "%s\n  %s\n  %s\n\n", target, title, p.Text)
	}
	_, err := fmt.Fprintln(out, b.String()+"Use `mainstem docs 'PAGE#SECTION'` to print one of them.")
	return err
}

// pageOf generates three pages again, so that `make docs` can update their files.
func pageOf(root *cobra.Command, name string) (string, error) {
	switch name {
	case "command-line":
		return cli.Reference(root), nil
	case "configuration":
		return settings.Document(), nil
	case "errors": // Only its tables are generated.
		page, _ := docs.Read("errors.md")
		return problem.UpdatePage(page, settings.DocumentLimit)
	}
	return docs.Find(name)
}

func listPages(out io.Writer) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, section := range docs.Index() {
		fmt.Fprintf(table, "%s:\n", section.Name)
		for _, e := range section.Entries {
			fmt.Fprintf(table, "  %s\t%s\n", e.Path, e.Title)
		}
		fmt.Fprintln(table)
	}
	fmt.Fprintln(table, "Use `mainstem docs PAGE` to print a page, and `mainstem docs WORD` to search.")
	return table.Flush()
}
