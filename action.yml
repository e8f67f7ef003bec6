name: harness
description: Install harness, a fault-injection test harness for distributed systems, and run it.
inputs:
  args:
    description: >-
      What follows `harness` on the command line, read by bash, such as `run lab2 --node 'python3 node.py'`.
      Without it, harness is only installed and put on the PATH.
    default: ""
  version:
    description: >-
      The tag of the release to download, such as v0.4.0. By default it is the tag that this action is used at;
      at a branch or commit, harness is built with Cargo.
    default: ""
  namespaces:
    description: Allow the user namespaces that give each node its own network. Ubuntu's runners forbid them by default.
    default: "true"
runs:
  using: composite
  steps:
    - name: Install harness
      shell: bash
      env:
        VERSION: ${{ inputs.version }}
        REF: ${{ github.action_ref }}
        REPOSITORY: ${{ github.action_repository || github.repository }}
      run: |
        folder=$RUNNER_TEMP/harness
        if [[ -z $VERSION && $REF =~ ^v[0-9]+\.[0-9]+\.[0-9]+$ ]]; then VERSION=$REF; fi
        release=()
        if [ -n "$VERSION" ]; then release=("$GITHUB_SERVER_URL/$REPOSITORY/releases/download/v${VERSION#v}" "${VERSION#v}"); fi
        "$GITHUB_ACTION_PATH/.ci/install-release" "$folder" "${release[@]}"
        echo "$folder/bin" >>"$GITHUB_PATH"
    - name: Allow user namespaces
      if: inputs.namespaces == 'true'
      shell: bash
      run: |
        if [ "$(cat /proc/sys/kernel/apparmor_restrict_unprivileged_userns 2>/dev/null)" = 1 ]; then
          sudo -n sysctl kernel.apparmor_restrict_unprivileged_userns=0 ||
            echo "::warning::User namespaces are forbidden here, so nodes share one network."
        fi
    - name: Run harness
      if: inputs.args != ''
      shell: bash
      env:
        ARGS: ${{ inputs.args }}
      run: eval "harness $ARGS"
