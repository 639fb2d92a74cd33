package mutant

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// This file combines several mutations in one source file. Each mutated function is added as a copy, and the
// original calls the copy if that mutation is enabled.

// mutationEnv is the environment variable that holds the number of the enabled mutation.
const mutationEnv = "MILLRACE_PLANTED_BUG"

// mutationSelectorSource is the source file added to each mutated package.
const mutationSelectorSource = `package %s

import (
	"os"
	"strconv"
)

var plantedBug, _ = strconv.Atoi(os.Getenv("` + mutationEnv + `"))
`

// mutatedSources maps file names to mutated files.
type mutatedSources map[string]*mutatedFile

// A mutatedFile is a file with mutations.
type mutatedFile struct {
	*parsedFile
	dispatchCode     map[string]string // dispatch code to insert at the start of each function
	mutatedFunctions strings.Builder   // mutated copies of functions
}

// addMutation adds a mutation to s. The files argument maps paths, relative to root, to their mutated contents. If the
// mutation changes anything other than function bodies, addMutation does not add it and returns false.
func (s mutatedSources) addMutation(root string, files map[string]string, name string, number int) (bool, error) {
	changed := map[string][]*parsedFunction{}
	for file, text := range files {
		if s[file] == nil {
			original, err := os.ReadFile(filepath.Join(root, file))
			if err != nil {
				return false, err
			}
			s[file] = &mutatedFile{parsedFile: parseFunctions(string(original)), dispatchCode: map[string]string{}}
		}
		fs, ok := s[file].changedFunctions(parseFunctions(text))
		if !ok {
			return false, nil
		}
		changed[file] = fs
	}
	for file, fs := range changed {
		for _, f := range fs {
			s[file].addFunction(f, name, number)
		}
	}
	return true, nil
}

// addFunction adds a mutated copy of a function. A line directive attributes its compiler errors to the mutation's name.
func (s *mutatedFile) addFunction(f *parsedFunction, mutation string, number int) {
	name := fmt.Sprintf("%s_bug%d", f.name, number)
	s.dispatchCode[f.qualifiedName] += fmt.Sprintf(" if plantedBug == %d { %s };", number, fmt.Sprintf(f.forwardingCallFormat, name))
	fmt.Fprintf(&s.mutatedFunctions, "\n//line %s:1\n%s%s%s\n", strings.ReplaceAll(mutation, ":", ""), f.text[:f.nameOffset], name, f.text[f.nameOffset+len(f.name):])
}

// files returns the mutated sources and the files that select a mutation.
func (s mutatedSources) files() map[string]string {
	files := map[string]string{}
	for name, mutated := range s {
		if len(mutated.dispatchCode) > 0 {
			files[name] = mutated.String()
			files[path.Join(path.Dir(name), "planted_bug.go")] = fmt.Sprintf(mutationSelectorSource, mutated.pkg)
		}
	}
	return files
}

func (s *mutatedFile) String() string {
	var b strings.Builder
	from := 0
	for _, f := range s.functions {
		b.WriteString(s.text[from:f.bodyOffset])
		b.WriteString(s.dispatchCode[f.qualifiedName])
		from = f.bodyOffset
	}
	b.WriteString(s.text[from:])
	b.WriteString(s.mutatedFunctions.String())
	return b.String()
}

// A parsedFile is a file's text and its functions, in order.
type parsedFile struct {
	text, pkg            string
	functions            []*parsedFunction
	textOutsideFunctions string // the text outside of functions
}

// A parsedFunction is a function declaration with a body.
type parsedFunction struct {
	qualifiedName        string // name, qualified by the receiver type
	name                 string
	text                 string
	nameOffset           int    // offset in text
	bodyOffset           int    // file offset after the opening brace
	forwardingCallFormat string // format string of a call that forwards the parameters to function %s; "" if there is none
}

// parseFunctions parses a file that is known to be valid Go.
func parseFunctions(text string) *parsedFile {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, "", text, parser.SkipObjectResolution)
	if err != nil {
		panic(err)
	}
	at := func(p token.Pos) int { return files.Position(p).Offset }
	p := &parsedFile{text: text, pkg: file.Name.Name}
	from := 0
	for _, d := range file.Decls {
		f, ok := d.(*ast.FuncDecl)
		if !ok || f.Body == nil {
			continue
		}
		begin, end := at(f.Pos()), at(f.End())
		id := f.Name.Name
		if f.Recv != nil {
			receiver := f.Recv.List[0].Type
			id = text[at(receiver.Pos()):at(receiver.End())] + "." + id
		}
		p.functions = append(p.functions, &parsedFunction{
			qualifiedName: id, name: f.Name.Name, text: text[begin:end], nameOffset: at(f.Name.Pos()) - begin, bodyOffset: at(f.Body.Lbrace) + 1, forwardingCallFormat: forwardingCall(f),
		})
		p.textOutsideFunctions += text[from:begin]
		from = end
	}
	p.textOutsideFunctions += text[from:]
	return p
}

// changedFunctions returns the functions of q that differ from those of p. It returns false if the files also differ
// outside function bodies, or if a changed function has an unnamed parameter, which could not be passed on to the
// mutated copy.
func (p *parsedFile) changedFunctions(q *parsedFile) (changed []*parsedFunction, ok bool) {
	if p.textOutsideFunctions != q.textOutsideFunctions || len(p.functions) != len(q.functions) {
		return nil, false
	}
	for i, f := range q.functions {
		switch original := p.functions[i]; {
		case original.qualifiedName != f.qualifiedName:
			return nil, false
		case original.text == f.text:
		case original.forwardingCallFormat == "" || original.forwardingCallFormat != f.forwardingCallFormat:
			return nil, false
		default:
			changed = append(changed, f)
		}
	}
	return changed, true
}

// forwardingCall returns a call that forwards f's parameters, or "" if one of them is unnamed.
func forwardingCall(f *ast.FuncDecl) string {
	call := "%s"
	if f.Recv != nil {
		names := f.Recv.List[0].Names
		if len(names) == 0 || names[0].Name == "_" {
			return ""
		}
		call = names[0].Name + ".%s"
	}
	if f.Type.TypeParams != nil {
		call += "[" + strings.Join(parameterNames(f.Type.TypeParams), ", ") + "]"
	}
	args := parameterNames(f.Type.Params)
	if slices.Contains(args, "_") {
		return ""
	}
	call += "(" + strings.Join(args, ", ") + ")"
	if f.Type.Results != nil {
		return "return " + call
	}
	return call + "; return"
}

// parameterNames returns the parameter names, with "_" for unnamed parameters.
func parameterNames(l *ast.FieldList) (names []string) {
	for _, f := range l.List {
		if len(f.Names) == 0 {
			names = append(names, "_")
		}
		for _, n := range f.Names {
			name := n.Name
			if _, variadic := f.Type.(*ast.Ellipsis); variadic {
				name += "..."
			}
			names = append(names, name)
		}
	}
	return names
}
