// Package flinkjar writes the executable jar of a Beam pipeline for Flink. The jar has the layout that Beam's option
// output_executable_path produces, but no job service is needed to write it.
//
// Invariant: a jar has Beam's runner and its dependencies, and no class of Flink. It appears whole or not at all.
package flinkjar

import (
	"archive/zip"
	_ "embed"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

const beamMainClass = "org.apache.beam.runners.flink.FlinkPipelineRunner"

// mainClass is compiled from Main.java. It looks for another run of the job, and then calls beamMainClass.
//
//go:embed Main.class
var mainClass []byte

// A Job has a pipeline and its options, in the JSON encoding of their protocol buffers.
type Job struct{ Pipeline, Options []byte }

// Write creates the named jar. libraries is a jar or a directory of jars with Beam's Flink runner and its dependencies.
func Write(name string, job Job, libraries string) error {
	jars, err := listJars(libraries)
	if err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(name), ".jar-*")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())

	m := merger{out: zip.NewWriter(f), written: map[string]bool{}, services: map[string][]byte{}}
	if err := errors.Join(m.merge(job, jars), f.Chmod(0o644), f.Close()); err != nil {
		return err
	}
	if !m.written[strings.ReplaceAll(beamMainClass, ".", "/")+".class"] {
		return fmt.Errorf("%s lacks the class %s; it must have Beam's Flink runner and its dependencies", libraries, beamMainClass)
	}
	return os.Rename(f.Name(), name)
}

func listJars(libraries string) (jars []string, err error) {
	if filepath.Ext(libraries) == ".jar" {
		return []string{libraries}, nil
	}
	entries, err := os.ReadDir(libraries)
	for _, e := range entries {
		if filepath.Ext(e.Name()) == ".jar" && !strings.HasPrefix(e.Name(), "flink-") {
			jars = append(jars, filepath.Join(libraries, e.Name()))
		}
	}
	return jars, err
}

// A merger combines jars. As on a class path, the first file of a name wins.
type merger struct {
	out     *zip.Writer
	written map[string]bool
	// services has the concatenated lists of service providers, which Java reads from every jar.
	services map[string][]byte
}

func (m *merger) merge(job Job, jars []string) error {
	err := errors.Join(
		m.add("META-INF/MANIFEST.MF", []byte("Manifest-Version: 1.0\r\nMulti-Release: true\r\nMain-Class: millrace.Main\r\n\r\n")),
		m.add("millrace/Main.class", mainClass),
		m.add("BEAM-PIPELINE/pipeline-manifest.json", []byte(`{"defaultJobName":"job"}`)),
		m.add("BEAM-PIPELINE/job/pipeline.json", job.Pipeline),
		m.add("BEAM-PIPELINE/job/pipeline-options.json", job.Options),
	)
	if err != nil {
		return err
	}
	for _, jar := range jars {
		if err := m.copyJar(jar); err != nil {
			return fmt.Errorf("copying %s: %w", jar, err)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(m.services)) {
		if err := m.add(name, m.services[name]); err != nil {
			return err
		}
	}
	return m.out.Close()
}

func (m *merger) add(name string, content []byte) error {
	m.written[name] = true
	w, err := m.out.Create(name)
	if err == nil {
		_, err = w.Write(content)
	}
	return err
}

func (m *merger) copyJar(name string) error {
	jar, err := zip.OpenReader(name)
	if err != nil {
		return err
	}
	defer jar.Close()

	for _, f := range jar.File {
		switch {
		case m.written[f.Name], f.FileInfo().IsDir(), isOmitted(f.Name):
		case path.Dir(f.Name) == "META-INF/services":
			providers, err := fs.ReadFile(jar, f.Name)
			if err != nil {
				return err
			}
			m.services[f.Name] = slices.Concat(m.services[f.Name], providers, []byte("\n"))
		default:
			m.written[f.Name] = true
			if err := m.out.Copy(f); err != nil {
				return err
			}
		}
	}
	return nil
}

// isOmitted reports whether the cluster supplies a file, or the file is valid only in its own jar, like a signature.
func isOmitted(name string) bool {
	if path.Dir(name) == "META-INF" {
		return slices.Contains([]string{".SF", ".RSA", ".DSA", ".EC", ".LIST"}, path.Ext(name))
	}
	supplied := []string{"org/apache/flink/", "org/rocksdb/", "librocksdbjni", "META-INF/services/org.apache.flink."}
	return slices.ContainsFunc(supplied, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}
