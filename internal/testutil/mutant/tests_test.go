package mutant_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testutil/mutant"
	"github.com/millrace/millrace/internal/testutil/thorough"
)

var module = map[string]string{
	"go.mod": "module counting\n\ngo 1.27\n",
	"count.go": `package counting

const first = 1

type counter struct{ n int }

func (c *counter) count(by ...int) (n int) {
	for _, b := range by {
		c.n += b
	}
	return c.n
}

func last[T any](list []T, _ string) T { return list[len(list)-1] }
`,
	"count_test.go": `package counting

import "testing"

func TestCount(t *testing.T) {
	c := &counter{first}
	if n := c.count(2, 3); n != 6 {
		t.Fatalf("it counts to %d", n)
	}
	if n := last([]int{7, 8}, ""); n != 8 {
		t.Fatalf("the last is %d", n)
	}
}
`,
}

func enterModule(t *testing.T) {
	dir := t.TempDir()
	for name, text := range module {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	t.Chdir(dir)
}

// bug returns a mutation that replaces the only occurrence of old in count.go.
func bug(name, old, replaced string) mutant.Mutation {
	return mutant.Mutation{Name: name, Changes: []mutant.Change{{File: "count.go", Old: old, New: replaced}}}
}

// Each run of the test binary activates one mutation, regardless of the kind of declaration that it changes.
func TestMutantsContainTheirBug(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "builds a program")
	enterModule(t)
	tests, err := mutant.Compile(".", t.TempDir(), []mutant.Mutation{
		bug("it subtracts", "c.n += b", "c.n -= b"),
		bug("it says nothing", "return c.n", "return 0"),
		bug("it begins with 2", "first = 1", "first = 2"),
		bug("the last is the first", "len(list)-1", "0"),
	})
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"it subtracts":          "it counts to -4",
		"it says nothing":       "it counts to 0",
		"it begins with 2":      "it counts to 7",
		"the last is the first": "the last is 7",
	} {
		if out, err := tests.Run(name); err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: %v\n%s\nwant %q", name, err, out, want)
		}
	}
}

func TestABugThatDoesNotCompileIsNamed(t *testing.T) {
	thorough.SkipUnlessEnabled(t, "builds a program")
	enterModule(t)
	_, err := mutant.Compile(".", t.TempDir(), []mutant.Mutation{bug("it returns nothing", "return c.n", "return nil")})
	if err == nil || !strings.Contains(err.Error(), "it returns nothing:") {
		t.Errorf("got %v", err)
	}
}
