// Package dataflowpaper runs the pipelines of the Dataflow paper (Akidau et al., The Dataflow Model, VLDB 2015). All
// of them sum the same ten numbers, which arrive in the paper's order. They differ only in windows, triggers and
// pane modes.
//
// Each of figures 5 to 14 has a test that checks which pane fires when, to the second. Another test checks that
// docs/reference/dataflow-paper.md shows the same pipelines and panes.
package dataflowpaper
