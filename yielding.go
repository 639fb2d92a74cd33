package millrace

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
)

// This file defines the flags that yield to a program's own. Programs may use any name that Main did not have when they
// were written. So a new flag goes here, and never into AddFlags.

// yieldPrefix is put in front of a name that the program has, too.
const yieldPrefix = "millrace-"

// yielding returns those flags.
func (m *mainFlags) yielding(o *Options) *flag.FlagSet {
	fs := flag.NewFlagSet("", flag.ContinueOnError)
	fs.BoolVar(&m.strict, "strict", false, "with -plan-diff: exit with 1 also if saved values are lost, or fields would start at zero")
	durationFlag(fs, &o.StopTimeout, "stop-timeout", "`duration` after which a stop ends as a kill does; nothing is lost (default none)", 0)
	countFlag(fs, &o.SetAside, "set-aside", "with -state-dir or -runner=kafka: write an element to a file or a topic and go on without it, after it has failed the run so often (default never)", 0)
	fs.StringVar(&o.SetAsideDir, "set-aside-dir", o.SetAsideDir, "`folder` for the files of -set-aside (default set-aside in -state-dir)")
	o.addStatusFlags(fs)
	o.addKafkaFlags(fs)
	return fs
}

func (o *Options) addStatusFlags(fs *flag.FlagSet) {
	fs.StringVar(&o.Status, "status", o.Status, "serve a page, health checks, metrics and tables at this `address`, such as localhost:8080 (default: nowhere)")
	encrypted := func() *tls.Config {
		if o.StatusAccess.TLS = o.StatusAccess.TLS.Clone(); o.StatusAccess.TLS == nil {
			o.StatusAccess.TLS = new(tls.Config)
		}
		return o.StatusAccess.TLS
	}
	o.fileFlag(fs, "status-token-file", "this `file` has the token that lets clients see the page and the tables", func(path string) (err error) {
		o.StatusAccess.Token, err = readToken(path)
		return err
	})
	o.fileFlag(fs, "status-cert", "serve -status by HTTPS; this `file` has the certificate and its key, in PEM", func(path string) error {
		cert, err := tls.LoadX509KeyPair(path, path)
		encrypted().Certificates = []tls.Certificate{cert}
		return err
	})
	o.fileFlag(fs, "status-client-ca", "clients whom the certificates in this `file` vouch for may see the page and the tables; it needs -status-cert", func(path string) (err error) {
		encrypted().ClientCAs, err = readAuthorities(path)
		return err
	})
}

// fileFlag defines a flag with the path of a file. A process that the engine has started gets the same flags elsewhere,
// where there are no such files. It needs none.
func (o *Options) fileFlag(fs *flag.FlagSet, name, usage string, read func(path string) error) {
	fs.Func(name, usage, func(path string) error {
		if o.Engine.Launch != nil {
			return nil
		}
		return read(path)
	})
}

func readToken(path string) (string, error) {
	token, err := os.ReadFile(path)
	if token = bytes.TrimSpace(token); err == nil && len(token) == 0 {
		err = errors.New("the file is empty")
	}
	return string(token), err
}

func readAuthorities(path string) (*x509.CertPool, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s has no certificate in PEM", path)
	}
	return pool, nil
}

// addYielding defines the flags of from in fs. A flag whose name fs has gets yieldPrefix. Only those that args name are
// defined at once, since the program may still define flags while it builds the pipeline. The others are defined when the
// usage is printed. It returns the names that it has defined.
func addYielding(fs, from *flag.FlagSet, args []string) (added map[string]bool) {
	added = map[string]bool{}
	var later []flag.Flag
	from.VisitAll(func(f *flag.Flag) {
		ours := *f
		named := func(name string) bool {
			return slices.ContainsFunc(args, func(arg string) bool { return flagName(arg) == name })
		}
		if fs.Lookup(ours.Name) != nil || named(yieldPrefix+ours.Name) && !named(ours.Name) {
			ours.Name = yieldPrefix + ours.Name
		}
		switch {
		case fs.Lookup(ours.Name) != nil:
		case named(ours.Name):
			fs.Var(ours.Value, ours.Name, ours.Usage)
			added[ours.Name] = true
		default:
			later = append(later, ours)
		}
	})
	usage := fs.Usage
	fs.Usage = func() {
		for _, f := range later {
			if fs.Lookup(f.Name) == nil {
				fs.Var(f.Value, f.Name, f.Usage)
			}
		}
		if usage == nil {
			usage = fs.PrintDefaults
		}
		usage()
	}
	return added
}

// flagName returns the name in an argument that looks like a flag, or "".
func flagName(arg string) string {
	rest, isFlag := strings.CutPrefix(arg, "-")
	if !isFlag {
		return ""
	}
	name, _, _ := strings.Cut(strings.TrimPrefix(rest, "-"), "=")
	return name
}
