package org.apache.beam.sdk.util.construction.resources;

import io.github.classgraph.ClassGraph;
import java.util.ArrayList;
import java.util.List;

/**
 * Replaces Beam's class of this name in the job service, so that a job uploads no libraries. Beam has an option for
 * another detector, but a submitted job cannot set it.
 */
public class ClasspathScanningResourcesDetector implements PipelineResourcesDetector {
  public ClasspathScanningResourcesDetector(ClassGraph unused) {}

  @Override
  public List<String> detect(ClassLoader loader) {
    return new ArrayList<>();
  }
}
