"""Optuna: a study whose trials run in several threads."""

import optuna
from support import equal, run, url

STORAGE = url("postgresql+psycopg2")


def objective(trial):
    x = trial.suggest_float("x", -5, 5)
    trial.set_user_attr("sign", x > 0)
    trial.report(float("inf"), step=0)
    return x * x


study = optuna.create_study(storage=STORAGE, study_name="square")
run("optuna", "storage", "upgrade", "--storage", STORAGE)
study.optimize(objective, n_trials=12, n_jobs=3)

optuna.copy_study(from_study_name="square", from_storage=STORAGE, to_storage=STORAGE, to_study_name="copy")
optuna.delete_study(study_name="square", storage=STORAGE)
equal(optuna.get_all_study_names(STORAGE), ["copy"])
copy = optuna.load_study(study_name="copy", storage=STORAGE)
equal([trial.number for trial in copy.trials], list(range(12)))
equal(copy.best_value, min(trial.params["x"] * trial.params["x"] for trial in copy.trials))
equal(copy.best_trial.intermediate_values, {0: float("inf")})
