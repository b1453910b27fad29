#!/bin/bash
# Backs up or restores one large collection in shares, one task for each. The last step gives the verdict:
#   export RUN_ID=article-$(date +%F) CHECKPOINT=s3://my-bucket/checkpoints SHARES=8
#   array=$(sbatch --parsable --array=0-7%2 partitions.sbatch col backup Article -o s3://my-bucket/weaviate --verify)
#   sbatch --wait --dependency=afterany:$array partitions.sbatch jobs finish
# If the nodes see a profile with backups, `col backup Article` takes the destination and the rest from there.
# A task that reaches its time limit, loses the server or is killed continues in the queue, three times at most.
#SBATCH --job-name=weaviate-partitions
#SBATCH --cpus-per-task=2
#SBATCH --mem=512M
#SBATCH --time=04:00:00
#SBATCH --requeue
#SBATCH --open-mode=append
#SBATCH --signal=B:USR1@60

# The exit codes after which the task is requeued. From the last step, 5 usually means that shares are missing.
resumable='^(4|137|143)$'
if [ "$1" = col ]; then
  set -- "$@" --partition "${SLURM_ARRAY_TASK_ID:?}/${SHARES:?}"
  resumable='^(4|5|137|143)$'
fi
set -- "$@" --run-id "${RUN_ID:?}" --checkpoint "${CHECKPOINT:?}"
# Scratch space on this node. The checkpoint is the record of the job.
state=$(mktemp -d) || exit
trap 'rm -rf "$state"' EXIT

signal=
# USR1 announces the time limit, to this script alone. TERM comes from scancel or a preemption, to all processes.
trap 'signal=limit; kill -TERM "$task"' USR1
trap 'signal=cancel' TERM
# The address of the server and the keys come from the environment of sbatch.
elysiactl "$@" --state-dir "$state" &
task=$!
wait "$task"
code=$?
# A signal ends `wait` before the task has written its checkpoint.
if [ -n "$signal" ]; then
  wait "$task"
  code=$?
fi
if [[ $signal != cancel && $code =~ $resumable && ${SLURM_RESTART_COUNT:-0} -lt 3 ]]; then
  # The job id of the last task alone would name the whole array.
  scontrol requeue "${SLURM_ARRAY_JOB_ID:-$SLURM_JOB_ID}${SLURM_ARRAY_TASK_ID:+_$SLURM_ARRAY_TASK_ID}"
fi
exit "$code"
