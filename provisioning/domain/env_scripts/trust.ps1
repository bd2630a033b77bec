# The rest adds this installation's certificate authority to those that this machine trusts already.
# It writes copies into your local application data and changes no system store.
& {
  # Java writes its normal output to stderr, which Windows PowerShell would take for a failure.
  $ErrorActionPreference = 'Continue'
  $dir = Join-Path ([Environment]::GetFolderPath('LocalApplicationData', 'Create')) 'flowplane-trust/@ID@'
  $dir = [IO.Directory]::CreateDirectory($dir).FullName
  $draft = Join-Path $dir ([Guid]::NewGuid())
  # Names follow the content, so that sessions that trust different authorities keep different files.
  function Get-CopyPath($file, $ending) {
    Join-Path $dir ((Get-FileHash -LiteralPath $file).Hash.Substring(0, 16) + $ending)
  }
  function Save-Pem($text) {
    [IO.File]::WriteAllText($draft, $text)
    $path = Get-CopyPath $draft '.pem'
    if (-not [IO.File]::Exists($path)) { Move-Item -Force -LiteralPath $draft $path }
    $path
  }
  $flowplane_authority = Save-Pem '@AUTHORITY@'

  $files = $flowplane_authority, $env:SSL_CERT_FILE, $env:REQUESTS_CA_BUNDLE, $env:CURL_CA_BUNDLE,
    $env:GRPC_DEFAULT_SSL_ROOTS_FILE_PATH, $env:NODE_EXTRA_CA_CERTS, $env:CAMUNDA_CUSTOM_ROOT_CERT_PATH,
    $env:ZEEBE_CLIENT_SSL_ROOT_CERTS_PATH
  if (Get-Command python -ErrorAction Ignore) { $files += python -I -m certifi 2>$null }
  $texts = @($files | Where-Object { [IO.File]::Exists($_) } | ForEach-Object { [IO.File]::ReadAllText($_) })
  foreach ($location in 'LocalMachine', 'CurrentUser') {
    $roots = [Security.Cryptography.X509Certificates.X509Store]::new('Root', $location)
    $roots.Open('ReadOnly')
    foreach ($root in $roots.Certificates) {
      $lines = [Convert]::ToBase64String($root.RawData) -replace '.{1,64}', "`$0`n"
      $texts += "-----BEGIN CERTIFICATE-----`n$lines-----END CERTIFICATE-----"
    }
    $roots.Close()
  }
  $found = [regex]::Matches(("$texts" -replace "`r"), '-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----')
  $flowplane_bundle = Save-Pem ((($found.Value | Select-Object -Unique) -join "`n") + "`n")

  # Java reads no PEM file for its token request, so it gets a copy of its own trust store with one more entry.
  $java = if ($env:JAVA_HOME) { Join-Path $env:JAVA_HOME 'bin/java' } else { 'java' }
  if (Get-Command $java -ErrorAction Ignore) {
    $jvm = @{ 'javax.net.ssl.trustStorePassword' = 'changeit' }
    & $java '-XshowSettings:properties' -version 2>&1 |
      ForEach-Object { if ("$_" -match '^ +(\S+) = (.+)') { $jvm[$Matches[1]] = $Matches[2] } }
    $security = Join-Path $jvm['java.home'] 'lib/security'
    $source = $jvm['javax.net.ssl.trustStore'], "$security/jssecacerts", "$security/cacerts" |
      Where-Object { [IO.File]::Exists($_) } | Select-Object -First 1
    if ($source -and -not $source.StartsWith($dir)) {
      $store = Get-CopyPath $source '.truststore'
      if (-not [IO.File]::Exists($store)) {
        [IO.File]::WriteAllBytes($draft, [IO.File]::ReadAllBytes($source))
        $log = & (Join-Path $jvm['java.home'] 'bin/keytool') -importcert -noprompt -alias "flowplane-$(Get-Random)" `
          -file $flowplane_authority -keystore $draft -storepass $jvm['javax.net.ssl.trustStorePassword'] 2>&1
        if ($LASTEXITCODE) { Write-Warning "Java will not trust Flowplane: $(@($log)[-1])" }
        else { Move-Item -Force -LiteralPath $draft $store }
      }
      if ([IO.File]::Exists($store)) {
        $env:JAVA_TOOL_OPTIONS = "$env:JAVA_TOOL_OPTIONS -Djavax.net.ssl.trustStore=`"$store`"".Trim()
      }
    }
  }
  [IO.File]::Delete($draft)

@EXPORTS@
}
