package command

import (
	"flag"
	"maps"
	"slices"
	"strings"

	"github.com/millrace/millrace/internal/cli"
	"github.com/millrace/millrace/internal/sql/console"
	"github.com/millrace/millrace/internal/sql/syntax"
)

// A commandLine has the arguments, divided into flags and others. Package flag stops at the first argument that is not a
// flag, and the command must choose the program that parses the flags, so it scans them first. It reports no mistakes.
type commandLine struct {
	flags, positional []string
	values            map[string]string // by the name of a flag
	// needsOtherRunner is set if the direct runner is not selected, or lacks one of the flags.
	needsOtherRunner bool
	// lacksValue is set if the last flag needs a value.
	lacksValue bool
}

// defineFlags defines the command's own flags, and returns the value of -f.
func defineFlags(fs *flag.FlagSet, out *console.Console) (file *string) {
	fs.StringVar(&out.Format, "format", "table", "`format` of the results: table, csv, json or spreadsheet")
	fs.BoolVar(&out.Full, "full", false, "in a terminal, print all rows and columns of a table")
	return fs.String("f", "", "run the script in this `file`, instead of the argument")
}

// directFlags returns a function that looks up the flags of the command and of the direct runner.
func directFlags() func(name string) *flag.Flag {
	options := cli.NewOptions()
	fs := (&cli.Program{Options: options, Backend: options}).DefineFlags()
	defineFlags(fs, new(console.Console))
	for _, name := range []string{"h", "help", "help-all", "version"} {
		fs.Bool(name, false, "")
	}
	return fs.Lookup
}

func scanArguments(args []string) *commandLine {
	line := &commandLine{values: map[string]string{}}
	lookup := directFlags()
	for len(args) > 0 {
		arg := args[0]
		args = args[1:]
		if arg == "--" {
			line.positional = append(line.positional, args...)
			break
		}
		if !isFlag(arg) {
			line.positional = append(line.positional, arg)
			continue
		}

		line.flags = append(line.flags, arg)
		name, value, hasValue := strings.Cut(strings.TrimLeft(arg, "-"), "=")
		f := lookup(name)
		switch {
		case hasValue, f != nil && isBoolean(f):
		case len(args) == 0:
			line.lacksValue = f != nil
		case f != nil, !isFlag(args[0]) && !isScript(args[0]): // the flag of another runner may be boolean
			value = args[0]
			args = args[1:]
			line.flags = append(line.flags, value)
		}
		line.values[name] = value
		if f == nil || name == "runner" && value != cli.Direct {
			line.needsOtherRunner = true
		}
	}
	return line
}

// isFlag reports whether an argument is a flag, and not a script that starts with a comment.
func isFlag(arg string) bool {
	name, _, _ := strings.Cut(arg, "=")
	return len(arg) > 1 && arg[0] == '-' && !strings.ContainsAny(name, " \n")
}

func isBoolean(f *flag.Flag) bool {
	b, ok := f.Value.(interface{ IsBoolFlag() bool })
	return ok && b.IsBoolFlag()
}

func isScript(text string) bool {
	statements, _ := syntax.Parse(text)
	return statements != nil
}

func (l *commandLine) has(name string) bool {
	_, ok := l.values[name]
	return ok
}

// clone returns a copy that set does not change.
func (l *commandLine) clone() *commandLine {
	c := *l
	c.flags = slices.Clone(l.flags)
	c.values = maps.Clone(l.values)
	return &c
}

// set adds a flag, which overrides earlier ones of that name.
func (l *commandLine) set(name, value string) {
	if !l.lacksValue {
		l.flags = append(l.flags, "-"+name+"="+value)
		l.values[name] = value
	}
}

// arguments returns the arguments in the order that package flag needs.
func (l *commandLine) arguments() []string {
	switch {
	case l.has("help-all"):
		return slices.Concat([]string{"-h"}, l.flags)
	case l.lacksValue, l.positional == nil:
		return l.flags
	}
	return slices.Concat(l.flags, []string{"--"}, l.positional)
}
