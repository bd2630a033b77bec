<?xml version="1.0" encoding="UTF-8"?>
<!-- Only names the JavaScript engine that Camunda 7.24.0 ships with, which is under UPL-1.0 and MIT. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>dev.flowplane</groupId>
  <artifactId>test-graaljs</artifactId>
  <version>1</version>
  <dependencies>
    <dependency>
      <groupId>org.graalvm.js</groupId>
      <artifactId>js</artifactId>
      <version>21.3.12</version>
    </dependency>
    <dependency>
      <groupId>org.graalvm.js</groupId>
      <artifactId>js-scriptengine</artifactId>
      <version>21.3.12</version>
    </dependency>
  </dependencies>
</project>
