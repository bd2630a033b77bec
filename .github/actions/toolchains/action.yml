name: Toolchains
description: Puts Go and Node.js on the PATH, and on request Java and Maven.

inputs:
  java:
    description: Whether the job also needs Java and Maven.
    default: "false"

runs:
  using: composite
  steps:
    - uses: actions/setup-go@v6
      with: {go-version: "1.27", check-latest: true, cache: false}
    - uses: actions/setup-node@v6
      with: {node-version: "26", package-manager-cache: false}
    - if: inputs.java == 'true'
      uses: actions/setup-java@v5
      with: {distribution: temurin, java-version: "25"}
    # The Maven of the runner or of Debian is too old for the tests, but it can fetch a later one.
    - if: inputs.java == 'true'
      shell: bash
      env: {MAVEN: 3.10.3}
      run: |
        mvn --batch-mode --quiet --strict-checksums org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy \
          "-Dartifact=org.apache.maven:apache-maven:$MAVEN:tar.gz:bin" "-DoutputDirectory=$RUNNER_TEMP"
        tar --extract --file "$RUNNER_TEMP/apache-maven-$MAVEN-bin.tar.gz" --directory "$RUNNER_TEMP"
        echo "$RUNNER_TEMP/apache-maven-$MAVEN/bin" >> "$GITHUB_PATH"
