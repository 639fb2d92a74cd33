package promises

import (
	"bytes"
	"cmp"
	"encoding/gob"
	"errors"
	"flag"
	"fmt"
	"go/token"
	"go/types"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/gcexportdata"
	"golang.org/x/tools/go/packages"
)

var recordAPI = flag.Bool("record-api", false, "replace "+apiFile+" with the current API, if that is compatible")

const apiFile = "testdata/api.zst"

func TestTheReleasedAPIIsStillThere(t *testing.T) {
	now := loadAPI(t, filepath.Join("..", ".."))
	released, err := os.ReadFile(apiFile)
	if !*recordAPI || !errors.Is(err, os.ErrNotExist) {
		check(t, err)
		for _, change := range now.incompatibilities(t, released) {
			t.Errorf("%s; restore the released declaration, unless CHANGELOG.md has an upgrade step for it", change)
		}
	}
	if *recordAPI && !t.Failed() {
		check(t, os.WriteFile(apiFile, now.record(t), 0o666))
	}
}

// An api holds the types of a module, by import path.
type api struct {
	all    map[string]*types.Package // includes dependencies
	public map[string]*types.Package
}

// loadAPI type-checks the module in dir from source, so that the compiler's export format does not matter.
func loadAPI(t *testing.T, dir string) api {
	roots, err := packages.Load(&packages.Config{
		Mode: packages.NeedName | packages.NeedImports | packages.NeedDeps | packages.NeedTypes,
		Dir:  dir, Env: append(os.Environ(), "GOOS=linux", "GOARCH=amd64", "CGO_ENABLED=0"),
	}, "./...")
	check(t, err)
	if packages.PrintErrors(roots) > 0 {
		t.Fatal("the module does not compile")
	}
	a := api{map[string]*types.Package{}, map[string]*types.Package{}}
	for p := range packages.Postorder(roots) {
		a.all[p.PkgPath] = p.Types
	}
	for _, p := range roots {
		if p.Name != "main" && !hasElement(p.PkgPath, "internal") && !hasElement(p.PkgPath, "examples") && slices.ContainsFunc(p.Types.Scope().Names(), token.IsExported) {
			defineInternalAliases(p.Types)
			a.public[p.PkgPath] = p.Types
		}
	}
	return a
}

func hasElement(importPath, element string) bool {
	return slices.Contains(strings.Split(importPath, "/"), element)
}

// defineInternalAliases adds to p a copy of each internal type that p exports as an alias, because apidiff compares the
// types of other packages only by name.
func defineInternalAliases(p *types.Package) {
	for _, name := range p.Scope().Names() {
		alias, ok := p.Scope().Lookup(name).(*types.TypeName)
		if !ok || !alias.Exported() {
			continue
		}
		target, ok := types.Unalias(alias.Type()).(*types.Named)
		if !ok || target.Obj().Pkg() == nil || !hasElement(target.Obj().Pkg().Path(), "internal") {
			continue
		}
		defined := types.NewNamed(types.NewTypeName(token.NoPos, p, name+"_definition", nil), target.Underlying(), nil)
		for m := range target.Methods() {
			s, receiver := m.Signature(), types.Type(defined)
			if _, ok := s.Recv().Type().(*types.Pointer); ok {
				receiver = types.NewPointer(defined)
			}
			defined.AddMethod(types.NewFunc(token.NoPos, p, m.Name(), types.NewSignatureType(types.NewParam(token.NoPos, p, "", receiver), nil, nil, s.Params(), s.Results(), s.Variadic())))
		}
		p.Scope().Insert(defined.Obj())
	}
}

// A recordedPackage is an entry of the API file, which is a list of them in gob encoding, compressed as a whole because each
// repeats the types of its imports.
type recordedPackage struct {
	Path       string
	ExportData []byte
}

func (r recordedPackage) read(t *testing.T, imports map[string]*types.Package) *types.Package {
	p, err := gcexportdata.Read(bytes.NewReader(r.ExportData), token.NewFileSet(), imports, r.Path)
	check(t, err)
	return p
}

// record returns the compressed export data of the public packages. The api is unusable afterwards.
func (a api) record(t *testing.T) []byte {
	// Only the names of other packages' structs are compared, and their fields would make up most of the data.
	for importPath, p := range a.all {
		for _, name := range p.Scope().Names() {
			if named, ok := p.Scope().Lookup(name).Type().(*types.Named); ok && a.public[importPath] == nil && named.Obj() == p.Scope().Lookup(name) {
				if _, ok := named.Underlying().(*types.Struct); ok {
					named.SetUnderlying(types.NewStruct(nil, nil))
				}
			}
		}
	}
	var public []recordedPackage
	for _, importPath := range slices.Sorted(maps.Keys(a.public)) {
		var data bytes.Buffer
		check(t, gcexportdata.Write(&data, token.NewFileSet(), a.public[importPath])) // an empty file set omits the paths of this machine
		public = append(public, recordedPackage{importPath, data.Bytes()})
	}

	var list bytes.Buffer
	check(t, gob.NewEncoder(&list).Encode(public))
	z, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedBestCompression))
	check(t, err)
	return z.EncodeAll(list.Bytes(), nil)
}

// incompatibilities lists the differences from a recorded API that can stop a program from compiling.
func (a api) incompatibilities(t *testing.T, recorded []byte) (changes []string) {
	list, err := zstd.DecodeTo(nil, recorded)
	check(t, err)
	var public []recordedPackage
	check(t, gob.NewDecoder(bytes.NewReader(list)).Decode(&public))
	if len(public) == 0 {
		t.Fatal("no packages are recorded")
	}

	// A recorded package is read against today's versions of its imports. A type that another package has renamed, with an
	// alias for the old name, is therefore not a difference. The imports are copies, because reading adds missing names.
	imports := map[string]*types.Package{}
	for importPath, p := range a.all {
		if p.Name() == "main" {
			continue
		}
		imports[importPath] = types.NewPackage(importPath, p.Name())
		for _, name := range p.Scope().Names() {
			imports[importPath].Scope().Insert(p.Scope().Lookup(name))
		}
	}
	for _, p := range public {
		now := a.public[p.Path]
		if now == nil {
			changes = append(changes, p.Path+": removed")
			continue
		}
		others := maps.Clone(imports)
		delete(others, p.Path)
		released := p.read(t, others)
		for _, c := range apidiff.Changes(released, now).Changes {
			if !c.Compatible {
				changes = append(changes, p.Path+": "+c.Message)
			}
		}
		before, after := a.memberTypes(released), a.memberTypes(now)
		for _, name := range slices.Sorted(maps.Keys(before)) {
			if is, ok := after[name]; ok && is != before[name] {
				changes = append(changes, fmt.Sprintf("%s: %s: changed type from %s to %s", p.Path, name, before[name], is))
			}
		}
	}
	return changes
}

// memberTypes spells the type of each exported declaration, field and method of p. Package apidiff ignores the type
// arguments of imported types, so it would accept a change from model.PCollection[K] to model.PCollection[V].
func (a api) memberTypes(p *types.Package) map[string]string {
	members := map[string]string{}
	for _, name := range p.Scope().Names() {
		o := p.Scope().Lookup(name)
		if _, isConstant := o.(*types.Const); isConstant || !o.Exported() {
			continue
		}
		named, ok := types.Unalias(o.Type()).(*types.Named)
		if _, isType := o.(*types.TypeName); !isType || !ok {
			members[name] = a.spell(o.Type())
			continue
		}
		add := func(member types.Object) {
			if member.Exported() {
				members[name+"."+member.Name()] = a.spell(member.Type())
			}
		}
		members[name] = a.spell(named.Underlying())
		for m := range named.Methods() {
			add(m)
		}
		switch u := named.Underlying().(type) {
		case *types.Struct:
			for f := range u.Fields() {
				add(f)
			}
		case *types.Interface:
			for m := range u.Methods() {
				add(m)
			}
		}
	}
	return members
}

// spell returns the outline of t with its type arguments. It omits what a compatible change may alter: the names of
// parameters and of unexported types, the former names of types, and the members of structs and interfaces.
func (a api) spell(t types.Type) string {
	var head string
	var parts []types.Type
	switch t := types.Unalias(t).(type) {
	case *types.Basic:
		return types.Typ[t.Kind()].Name()
	case *types.TypeParam:
		return fmt.Sprint("T", t.Index())
	case *types.Named:
		o := t.Obj()
		if o.Pkg() != nil && a.public[o.Pkg().Path()] != nil {
			if today, ok := a.public[o.Pkg().Path()].Scope().Lookup(o.Name()).(*types.TypeName); ok {
				if target, ok := types.Unalias(today.Type()).(*types.Named); ok {
					o = target.Obj()
				}
			}
		}
		if parts = slices.Collect(t.TypeArgs().Types()); o.Exported() || o.Pkg() == nil {
			head = o.Name()
		}
	case *types.Signature:
		head, parts = "func", []types.Type{t.Params(), t.Results()}
	case *types.Tuple:
		for v := range t.Variables() {
			parts = append(parts, v.Type())
		}
	case *types.Map:
		head, parts = "map", []types.Type{t.Key(), t.Elem()}
	case interface{ Elem() types.Type }:
		head, parts = strings.TrimPrefix(fmt.Sprintf("%T", t), "*types."), []types.Type{t.Elem()}
	}
	var spelled []string
	for _, part := range parts {
		spelled = append(spelled, a.spell(part))
	}
	if len(spelled) == 0 {
		return cmp.Or(head, "_")
	}
	return head + "[" + strings.Join(spelled, ", ") + "]"
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestIncompatibleChangesAreDetected(t *testing.T) {
	const (
		a = `import ("m/b"; "m/internal/c"); type Keys = c.Keys; type Box[T any] struct{ V T; L b.List[T] }; const Limit = 1
			func Map[T any](Box[T], b.Options) {}
			func Index[K comparable, V any](b.List[K]) {}
			func (x Box[T]) Get() T { return x.V }
			func Count() int { return 0 }`
		b = `type Options struct{ Size int }; type List[T any] []T`
		c = `type Keys struct{ File string }; func (Keys) Load() {}; func Helper() {}`
	)
	load := func(t *testing.T, edits ...string) api {
		dir := t.TempDir()
		check(t, os.WriteFile(filepath.Join(dir, "go.mod"), []byte("module m\ngo 1.27\n"), 0o666))
		for in, code := range map[string]string{"a": a, "b": b, "internal/c": c} {
			code = strings.NewReplacer(edits...).Replace("package " + path.Base(in) + "; " + code)
			check(t, errors.Join(os.MkdirAll(filepath.Join(dir, in), 0o777), os.WriteFile(filepath.Join(dir, in, "x.go"), []byte(code), 0o666)))
		}
		return loadAPI(t, dir)
	}
	released := load(t).record(t)
	for _, tt := range []struct{ name, from, to, want string }{
		{"a removed function", "Count", "count", "m/a: Count: removed"},
		{"a changed function", "Count() int", "Count() int64", "m/a: Count: changed from func() int to func() int64"},
		{"a narrower constraint", "Map[T any]", "Map[T comparable]", "m/a: Map: changed from"},
		{"a new type parameter", "Map[T any]", "Map[T, U any]", "m/a: Map: changed from"},
		{"a changed type argument", "b.List[K]", "b.List[V]", "m/a: Index: changed"},
		{"a changed type argument of a field", "L b.List[T]", "L b.List[int]", "m/a: Box.L: changed"},
		{"a changed generic method", "Get() T", "Get(int) T", "m/a: Box[T].Get: changed"},
		{"a changed constant", "Limit = 1", "Limit = 2", "m/a: Limit: value changed"},
		{"a removed field", "Size int", "", "m/b: Options.Size: removed"},
		{"an incomparable struct", "Size int", "Size int; more []int", "m/b: Options: old is comparable, new is not"},
		{"a renamed type", "Options", "Settings", "m/b: Options: removed"},
		{"a removed package", "package a; import (\"m/b\"; \"m/internal/c\");", "package main; import (\"m/b\"; \"m/internal/c\"); func main() {};", "m/a: removed"},
		{"a field behind an alias", "File string", "", "m/a: Keys_definition.File: removed"},
		{"a method behind an alias", "Load", "load", "m/a: Keys_definition.Load: removed"},

		{"a new field", "Size int", "Size, More int", ""},
		{"a renamed type with an alias", "type Options", "type Options = Settings; type Settings", ""},
		{"an internal change", "Helper", "Other", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			got := strings.Join(load(t, tt.from, tt.to).incompatibilities(t, released), "\n")
			if (got == "") != (tt.want == "") || !strings.Contains(got, tt.want) {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}
