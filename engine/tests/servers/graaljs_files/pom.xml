<?xml version="1.0" encoding="UTF-8"?>
<!-- Only names Camunda 7's JavaScript engine, which is under UPL-1.0 and MIT. -->
<!-- Camunda 7.24.0 ships with the version 21.3, which does not start on Java 25. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>dev.flowplane</groupId>
  <artifactId>test-graaljs</artifactId>
  <version>1</version>
  <dependencies>
    <dependency>
      <groupId>org.graalvm.js</groupId>
      <artifactId>js-language</artifactId>
      <version>25.6.5.1</version>
    </dependency>
    <dependency>
      <groupId>org.graalvm.js</groupId>
      <artifactId>js-scriptengine</artifactId>
      <version>25.6.5.1</version>
    </dependency>
  </dependencies>
</project>
