package lint

import (
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"path"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"
)

// snippet matches a Go code block in a page, and the name of the block's source file.
var snippet = regexp.MustCompile("(?s)(?:<!-- (\\S+) -->\n)?```go\n(.*?)\n```")

// Code in the docs is compiled and tested. Each block names its source file, and must appear there verbatim.
func TestDocCodeMatchesSource(t *testing.T) {
	pages, err := fs.Glob(module, "docs/*/*.md")
	if err != nil {
		t.Fatal(err)
	}
	blocks := 0
	for _, page := range append(pages, "README.md", "docs/README.md", "CONTRIBUTING.md") {
		text, err := fs.ReadFile(module, page)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range snippet.FindAllStringSubmatch(string(text), -1) {
			blocks++
			file, block := m[1], m[2]
			if file == "" {
				t.Errorf("%s: put <!-- file --> before the code that begins with %q", page, firstLine(block))
				continue
			}
			source, err := fs.ReadFile(module, file)
			if err != nil {
				t.Errorf("%s: %v", page, err)
				continue
			}
			if !strings.Contains(stripIndentation(string(source)), stripIndentation(block)) {
				t.Errorf("%s: %s does not contain the code that begins with %q", page, file, firstLine(block))
			}
		}
	}
	if blocks < 4 {
		t.Errorf("found %d blocks of code; the pages have more", blocks)
	}
}

// shownOutput matches the output of an example in a page, and the name of the example's source file.
var shownOutput = regexp.MustCompile("(?s)<!-- output: (\\S+) -->\n```text\n(.*?)\n```")

// The output that a page shows is the whole output that go test expects of an example.
func TestDocOutputMatchesExample(t *testing.T) {
	pages, err := fs.Glob(module, "docs/*/*.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, page := range pages {
		text, err := fs.ReadFile(module, page)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range shownOutput.FindAllStringSubmatch(string(text), -1) {
			source, err := fs.ReadFile(module, m[1])
			if err != nil {
				t.Errorf("%s: %v", page, err)
				continue
			}
			uncommented := commentMarker.ReplaceAllString(string(source), "")
			if !strings.Contains(stripIndentation(uncommented), "utput:\n"+stripIndentation(m[2])+"\n}") {
				t.Errorf("%s: no example in %s has the output that begins with %q", page, m[1], firstLine(m[2]))
			}
		}
	}
}

var commentMarker = regexp.MustCompile(`(?m)^\s*//`)

// stripIndentation removes the indentation from each line of code.
func stripIndentation(code string) string {
	lines := strings.Split(code, "\n")
	for i, line := range lines {
		lines[i] = strings.TrimLeft(line, "\t ")
	}
	return strings.Join(lines, "\n")
}

func firstLine(s string) string {
	line, _, _ := strings.Cut(s, "\n")
	return line
}

func TestDocLinksResolve(t *testing.T) {
	problems, err := brokenLinks(module)
	wantNone(t, problems, err)
}

func TestBrokenLinksAreDetected(t *testing.T) {
	const other = "# State, and `-state-dir`\n## Twice\n## Twice\n## A [link](a.md)\n<a id=\"own\"></a>\n```\n# comment\n```\n"
	for text, broken := range map[string]int{
		"[a](b.md) [b](../docs) [c](/docs/b.md) [d](https://example.com/no.md#no)":        0,
		"[a](b.md#state-and--state-dir) [b](b.md#twice-1) [c](b.md#a-link) [d](b.md#own)": 0,
		"# Here\n[a](#here) `Map[int](c)`\n```go\nMap[int](c)\n```\n\n    Map[int](c)\n":  0,

		"[a](c.md) ![b](c.png \"title\") [`c`](../../b.md)": 3,
		"[a](b.md#comment) [b](b.md#twice-2) [c](#nowhere)": 3,
		"[a](a.md)":                 1,
		"[a]: c.md":                 1,
		"- a\n  - b\n    [c](c.md)": 1,
	} {
		got, err := brokenLinks(fstest.MapFS{"docs/a.md": {Data: []byte(text)}, "docs/b.md": {Data: []byte(other)}})
		if err != nil || len(got) != broken {
			t.Errorf("%q\n got %q, %v; want %d", text, got, err, broken)
		}
	}
}

var (
	codeBlock = regexp.MustCompile("(?ms)^ *```.*?^ *```|\n(?:\n(?:    |\t)[^\n]*)+")
	codeSpan  = regexp.MustCompile("`[^`\n]*`")
	link      = regexp.MustCompile(`(?m)\]\(([^)\s]+)(?: "[^"]*")?\)|^\[[^\]^]+\]: +(\S+)`)
	heading   = regexp.MustCompile(`(?m)^#+ +(.*?) *$`)
	ownAnchor = regexp.MustCompile(`<a (?:id|name)="([^"]+)"`)
	notInSlug = regexp.MustCompile(`\]\([^)]*\)|[^\pL\pN _-]`)
)

// brokenLinks lists the relative links in the module's pages whose file or anchor does not exist.
func brokenLinks(module fs.FS) (problems []string, err error) {
	err = fs.WalkDir(module, ".", func(page string, d fs.DirEntry, err error) error {
		if err == nil && d.Name() == ".git" && d.IsDir() {
			return fs.SkipDir
		}
		if err != nil || d.IsDir() || path.Ext(page) != ".md" {
			return err
		}
		text, err := pageWithoutCodeBlocks(module, page)
		for _, m := range link.FindAllStringSubmatch(codeSpan.ReplaceAllString(text, ""), -1) {
			if err := checkLinkTarget(module, page, m[1]+m[2]); err != nil {
				problems = append(problems, fmt.Sprintf("%s: the link to %s is broken: %v", page, m[1]+m[2], err))
			}
		}
		return err
	})
	return problems, err
}

// pageWithoutCodeBlocks returns a page without its code blocks, in which brackets and # are not Markdown syntax.
func pageWithoutCodeBlocks(module fs.FS, page string) (string, error) {
	text, err := fs.ReadFile(module, page)
	return codeBlock.ReplaceAllString(string(text), ""), err
}

// checkLinkTarget returns an error if a link in the page is broken. Links to other sites are not checked.
func checkLinkTarget(module fs.FS, page, target string) error {
	u, err := url.Parse(target)
	if err != nil || u.Scheme != "" || u.Host != "" {
		return err
	}
	file := page
	if path.IsAbs(u.Path) {
		file = path.Join(".", u.Path)
	} else if u.Path != "" {
		file = path.Join(path.Dir(page), u.Path)
	}
	if file == page && u.Path != "" {
		return errors.New("it names its own page; keep only the anchor, or correct the page")
	}
	if _, err := fs.Stat(module, file); err != nil || u.Fragment == "" || path.Ext(file) != ".md" {
		return err
	}
	text, err := pageWithoutCodeBlocks(module, file)
	if err == nil && !anchors(text)[u.Fragment] {
		return fmt.Errorf("%s has no such heading", file)
	}
	return err
}

// anchors returns the anchors of a page, derived from its headings as GitHub does.
func anchors(text string) map[string]bool {
	all := map[string]bool{}
	for _, m := range heading.FindAllStringSubmatch(text, -1) {
		slug := strings.ReplaceAll(notInSlug.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-")
		anchor := slug
		for n := 1; all[anchor]; n++ {
			anchor = fmt.Sprintf("%s-%d", slug, n)
		}
		all[anchor] = true
	}
	for _, m := range ownAnchor.FindAllStringSubmatch(text, -1) {
		all[m[1]] = true
	}
	return all
}
